"""A real Prometheus that scrapes the running operator and evaluates the chart's alerts."""

import copy
import time

from tests.unit.metric_catalog import RULES
from tools.lab import operator_run
from tools.programs.prometheus import scraping
from tools.programs.waiting import eventually

SPACE, READER = "openshift-monitoring", "prometheus-k8s"
RBAC = "rbac.authorization.k8s.io"
CARD_ALERTS = "DPUUplinkDown|DPUCardUnhealthy|DPUTrafficNotOffloaded"


def reader(stage):
    """Create the account of OpenShift's Prometheus, which may read /metrics."""
    admin, meta = stage.lab.infra.admin, {"name": READER}
    operator_run.namespace(admin, SPACE)
    admin.apply({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": meta | {"namespace": SPACE}})
    rules = [{"nonResourceURLs": ["/metrics"], "verbs": ["get"]}]
    admin.apply({"apiVersion": f"{RBAC}/v1", "kind": "ClusterRole", "metadata": meta, "rules": rules})
    binding = {
        "subjects": [{"kind": "ServiceAccount", "name": READER, "namespace": SPACE}],
        "roleRef": {"apiGroup": RBAC, "kind": "ClusterRole", "name": READER},
    }
    admin.apply({"apiVersion": f"{RBAC}/v1", "kind": "ClusterRoleBinding", "metadata": meta, **binding})
    return operator_run.Account(stage.lab.infra, SPACE, READER)


def address(stage):
    return stage.options[stage.options.index("--metrics") + 1]


def monitored(stage, folder, *, faster=1):
    """Return a context manager that runs the Prometheus. With `faster`, each alert fires that many times sooner."""
    ca, rules = stage.lab.infra.authority.cert, copy.deepcopy(RULES["spec"])
    for rule in (rule for group in rules["groups"] for rule in group["rules"]):
        rule["for"] = f"{int(rule['for'][:-1]) * {'m': 60, 'h': 3600}[rule['for'][-1]] // faster}s"
    return scraping(address(stage), folder, ca=ca, token=reader(stage).token(), rules=rules)


def wait_until_quiet(prometheus, timeout=90):
    """Wait until the operator is scraped, and no alert is firing or pending."""
    wait_for_series(prometheus, "dpu_operator_info", {()}, timeout=timeout)
    wait_for_series(prometheus, "ALERTS", set(), "alertname", timeout=timeout)


def wait_for_series(prometheus, query, expected, *labels, timeout=60):
    """Wait until the query's series have exactly the expected values of these labels."""

    def found():
        return {tuple(one["metric"][label] for label in labels) for one in prometheus.now(query, time.time())}

    eventually(
        lambda: found() == expected, f"{query} to be {expected}", timeout=timeout, on_timeout=lambda: str(found())
    )


def wait_for_card_alerts(prometheus, dpu, *names, timeout=60):
    """Wait until exactly these alerts about cards are pending. `tests/install/test_alerts.py` checks their delays."""
    expected = {(name, dpu) for name in names}
    wait_for_series(prometheus, f'ALERTS{{alertname=~"{CARD_ALERTS}"}}', expected, "alertname", "dpu", timeout=timeout)

"""The dashboard queries on a real Prometheus: what each panel shows for a faulty fleet and for a healthy one."""

import pytest

from dpu_operator import __version__
from tests.install.fleet_metrics import FAULTY, HEALTHY, MINUTES, PICTURE, REPLACED, ago, picture, scrapes
from tests.unit.card_telemetry import RUNNING, UPDATE
from tools.dashboards.fleet import FLEET
from tools.dashboards.panels import Lines, Number, Table, queries
from tools.programs.prometheus import serving

PANELS = {panel.title: panel for row in FLEET.rows for panel in row.panels}
Shown = dict[tuple[str, ...], float]
ALL = ".+"


@pytest.fixture(scope="module")
def faulty(tmp_path_factory):
    with serving(scrapes(FAULTY), tmp_path_factory.mktemp("faulty")) as made:
        yield made


@pytest.fixture(scope="module")
def healthy(tmp_path_factory):
    with serving(scrapes(HEALTHY), tmp_path_factory.mktemp("healthy")) as made:
        yield made


def shown(prometheus, panel, *, minutes=0, tenant=ALL):
    """Return the values of each of a panel's queries, keyed by the labels that the panel shows."""
    labels = tuple(panel.labels) if isinstance(panel, Table) else (panel.name,) if isinstance(panel, Lines) else ()
    found = []
    for query in queries(panel):
        series = prometheus.now(query.replace("$tenant", tenant), ago(minutes).timestamp())
        assert all(set(one["metric"]) <= set(labels) for one in series), (
            "the console distinguishes series by all labels"
        )
        found.append(
            {tuple(one["metric"].get(each, "-") for each in labels): round(float(one["value"][1]), 3) for one in series}
        )
        assert len(found[-1]) == len(series)
    return found


def tenants(*values):
    return {(f"tenant-{number}/cluster",): value for number, value in enumerate(values, 1)}


def names(kinds, value=0):
    return {(kind,): value for kind in kinds.split()}


GOOD = "MachineConfigApplied VersionAligned SystemPodsPlaced"
NO_LINE = [{("none", "-", "-"): 0}]
T1, T2, T3, T4, T5 = (f"tenant-{number}/cluster" for number in range(1, 6))

# Each panel's expected values for the faulty fleet and for the healthy one.
CASES = {
    "Healthy": ([{(): 0}], [{(): 1}]),
    "Unhealthy DPUs": ([{(): 3}], [{(): 0}]),
    "Silent agents": ([{(): 1}], [{(): 0}]),
    "Unreachable tenants": ([{(): 1}], [{(): 0}]),
    "DPUs": ([{(): 15}], [{(): 6}]),
    "Serving DPUs": ([{(): 14}], [{(): 6}]),
    "DPUs waiting for their hosts": ([{(): 1}], [{(): 0}]),
    "Days to kubeconfig expiry": ([{(): 1}], [{}]),
    "DPUs by tenant": (
        [
            tenants(3, 3, 3, 3, 3), tenants(3, 3, 3, 0, 3), tenants(3, 3, 3, 2, 3), tenants(3, 3, 3, 2, 3),
            tenants(0, 0, 0, 1, 0), {(T3,): 1},
        ],
        [tenants(3, 3), tenants(3, 3), tenants(3, 3), tenants(3, 3), tenants(0, 0), {}],
    ),
    "Unhealthy DPUs and their reasons": (
        [{(T4, "dpu-40", "NotMapped"): 1, (T4, "dpu-41", "Blocked"): 1, (T4, "dpu-42", "Blocked"): 1}],
        NO_LINE,
    ),
    "Unhealthy conditions": (
        [
            {
                (T2, "TenantClusterApiServerUnreachable", "True", "Unreachable"): 1,
                (T2, "TenantCredentialsValid", "Unknown", "NotVerified"): 1,
                (T2, "TenantObjectsSynced", "Unknown", "TenantNotAnswering"): 1,
                (T3, "TenantCredentialsValid", "False", "ExpiresSoon"): 1,
                (T4, "HostsConfigured", "False", "Blocked"): 1,
                (T4, "NodesMapped", "False", "NotMapped"): 1,
                (T4, "OvnKubeReady", "False", "SomePodsNotReady"): 1,
            }
        ],
        [{("none", "-", "-", "-"): 0}],
    ),
    "Silent agents by DPU": ([{(T4, "dpu-42"): 40}], [{("none", "-"): 0}]),
    "DPUs waiting for a host drain": ([{(T5, "dpu-51", "host-51"): 25}], NO_LINE),
    "Cards with a problem": (
        [
            {
                (T3, "dpu-31", "No flow offloaded"): 1, (T4, "dpu-41", "Uplink down"): 1,
                (T4, "dpu-41", "Health reporter in error"): 1,
            }
        ],
        NO_LINE,
    ),
    "Firmware": (
        [{(*key, RUNNING, RUNNING): dpus for key, dpus in tenants(3, 3, 2, 2, 3).items()} | {(T3, RUNNING, UPDATE): 1}],
        [{(T1, RUNNING, RUNNING): 3, (T2, RUNNING, RUNNING): 3}],
    ),
    "Uplink flows by tenant": ([tenants(120, 120, 120, 40, 120)], [tenants(120, 120)]),
    "Offloaded flows by tenant": ([tenants(108, 108, 72, 36, 108)], [tenants(108, 108)]),
    "Serving DPUs by tenant": ([tenants(3, 3, 3, 2, 3)], [tenants(3, 3)]),
    "Unhealthy DPUs by tenant": ([tenants(0, 0, 0, 3, 0)], [tenants(0, 0)]),
    "Tenants with an unhealthy condition": (
        [
            names("TenantClusterApiServerUnreachable TenantObjectsSynced HostsConfigured NodesMapped OvnKubeReady", 1)
            | names("TenantCredentialsValid", 2) | names(GOOD)
        ],
        [
            names("TenantClusterApiServerUnreachable TenantObjectsSynced HostsConfigured NodesMapped OvnKubeReady")
            | names("TenantCredentialsValid") | names(GOOD)
        ],
    ),
    "DPUs by agent state": ([names("Ready", 12) | names("Blocked", 3)], [names("Ready", 6)]),
    "Hosts of spec.hosts by state": (
        [names("done", 15) | names("in_progress") | names("waiting")],
        [names("done", 6) | names("in_progress") | names("waiting")],
    ),
    "Reconciles per minute": ([names("done", 20) | names("failed", 6)], [names("done", 8) | names("failed")]),
    "Reconcile duration": ([tenants(0.05, 0.1, 0.15, 0.2, 0.25)], [tenants(0.05, 0.1)]),
    "Releases": (
        [{(f"tenant-{number}/cluster", "4.20.3"): 1 for number in range(1, 6)} | {("the operator", __version__): 1}],
        [{(f"tenant-{number}/cluster", "4.20.3"): 1 for number in range(1, 3)} | {("the operator", __version__): 1}],
    ),
}  # fmt: skip


@pytest.mark.parametrize("title", PANELS)
def test_panel_shows_expected_values(title, faulty, healthy):
    assert (shown(faulty, PANELS[title]), shown(healthy, PANELS[title])) == CASES[title]


def test_panels_can_be_filtered_by_tenant(faulty):
    for name, problems in (("tenant-1/cluster", 0), ("tenant-4/cluster", 3)):
        assert shown(faulty, PANELS["Unhealthy DPUs"], tenant=name) == [{(): problems}]
        assert shown(faulty, PANELS["Healthy"], tenant=name) == [{(): problems == 0}]
        assert shown(faulty, PANELS["Serving DPUs by tenant"], tenant=name)[0].keys() == {(name,)}


def test_pod_replacement_counts_nothing_twice(faulty):
    for panel in PANELS.values():
        # One minute later, only the new pod is scraped.
        both, one = (shown(faulty, panel, minutes=REPLACED - later) for later in (0, 1))
        assert panel.title in {"Reconciles per minute", "Reconcile duration"} or both == one, panel.title


def test_no_tenants_differs_from_no_data(faulty, tmp_path_factory):
    numbers = [panel for panel in PANELS.values() if isinstance(panel, Number)]
    with serving(scrapes(()), tmp_path_factory.mktemp("empty")) as empty:
        values = {panel.title: shown(empty, panel) for panel in numbers}
    assert values.pop("Healthy") == [{(): 1}]
    assert values.pop("Days to kubeconfig expiry") == [{}]
    assert all(each == [{(): 0}] for each in values.values())
    assert all(shown(faulty, panel, minutes=MINUTES + 10) == [{}] for panel in numbers)


def test_picture_in_docs_is_up_to_date(faulty):
    assert PICTURE.read_text() == picture(faulty), "run `make dashboards`"

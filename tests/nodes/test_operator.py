"""The operator's own pod under a real kubelet: its readiness, its termination, and the failure of its node."""

import time

import pytest

from tests.install.helm import RELEASE
from tests.nodes.node_images import REGISTRY
from tests.nodes.node_site import SPACE, containers
from tools.lab.cluster.client import is_ready, name_of
from tools.lab.stage import CONFIG

pytestmark = pytest.mark.long

BROKEN_KOPF = """
import kopf
async def fail(**_):
    raise OSError("broken on purpose")
kopf.spawn_tasks = fail
"""


def leader(site):
    """Return the name of the pod that holds the Lease, or ''."""
    lease = site.infra.find("coordination.k8s.io/v1/Lease", RELEASE, "kube-system")
    holder = (lease or {}).get("spec", {}).get("holderIdentity")
    return holder.split("/")[1] if holder else ""


def log(site, pod):
    return site.shell.run(f"kubectl logs -n {RELEASE} {pod}")


def wait_reconciles(site, timeout=120):
    """Change the resource, and wait until an operator has seen that."""
    spec = site.infra.get(CONFIG, "cluster", SPACE)["spec"]
    other = {"maintenance": {"maxUnavailable": 3 - spec["maintenance"].get("maxUnavailable", 1)}}
    generation = site.infra.patch(CONFIG, "cluster", {"spec": other}, SPACE)["metadata"]["generation"]
    site.wait(lambda: site.conditions()["Available"]["observedGeneration"] == generation, "a reconcile", timeout)


def test_failing_operator_is_not_ready_and_stops(site):
    working = (site.shell.folder / "dpu-operator.digest").read_text()
    broken = site.images.operator_with(site.lab.registry, BROKEN_KOPF)
    before = leader(site)
    site.upgrade(f"--set images.operator={REGISTRY}/dpu-operator@{broken}")
    pod = site.wait(lambda: (now := leader(site)) != before and now, "the broken operator to lead")
    site.wait(lambda: "broken on purpose" in log(site, pod), "its error")
    site.wait(lambda: not is_ready(site.infra.get("v1/Pod", pod, RELEASE)), "its pod not to be ready")

    with site.history("v1/Pod", RELEASE) as versions:
        site.upgrade("--wait", f"--set images.operator={REGISTRY}/dpu-operator@{working}")
        site.wait(lambda: site.infra.find("v1/Pod", pod, RELEASE) is None, "its pod to be gone")
    *_, last = (each for each in versions if name_of(each) == pod)
    assert containers(last)["operator"]["state"]["terminated"]["exitCode"] == 0, "137 is the kubelet's SIGKILL"
    wait_reconciles(site)


def test_operator_survives_its_node_and_can_be_upgraded(site):
    site.add_nodes(site.lab.infra, infra_1=11)
    lost = leader(site)
    site.lab.nodes["infra-0"].cut_power()
    began = time.monotonic()
    wait_reconciles(site, timeout=240)
    print(f"Another operator was active {time.monotonic() - began:.0f} s after the power cut.")
    successor = leader(site)
    assert "uninstall" not in log(site, successor)

    site.upgrade("--wait", "--timeout=2m", "--set env.CHANGED=yes")
    site.wait(lambda: leader(site) not in ("", successor), "the upgraded operator to lead")
    wait_reconciles(site)
    assert "deletionTimestamp" in site.infra.get("v1/Pod", lost, RELEASE)["metadata"], "no kubelet can confirm its end"

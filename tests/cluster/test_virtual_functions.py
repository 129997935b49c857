"""The admission policy that adds a virtual function to pods, tested with many pod shapes on a real API server."""

import shlex
import subprocess

import pytest

from dpu_operator import cli
from dpu_operator.hosts.plan import virtual_functions
from tools.lab.cluster.client import name_of
from tools.programs import binaries
from tools.programs.waiting import eventually

pytestmark = [pytest.mark.long, pytest.mark.newest_kubernetes]  # for MutatingAdmissionPolicy v1

SHOP, OTHER, BLUE = "with-functions", "without-functions", "with-primary-network"
GPU = {"key": "gpu", "operator": "Exists"}
DEVICE = "openshift.io/podvf"
SERVED = ("network.operator.openshift.io/dpu-host", "")
OPT_IN = "dpu.openshift.io/virtual-functions"


def affinity(host):
    """Return the node affinity that the DaemonSet controller gives its pod for a node."""
    term = {"matchFields": [{"key": "metadata.name", "operator": "In", "values": [host]}]}
    return {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [term]}}}


@pytest.fixture(scope="module")
def admin(running_lab):
    """An admin client for a tenant that has the policy and a namespace labelled for virtual functions."""
    client = running_lab.tenant.admin
    for name, labels in ((SHOP, {OPT_IN: ""}), (OTHER, {}), (BLUE, {OPT_IN: "", virtual_functions.PRIMARY_LABEL: ""})):
        client.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name, "labels": labels}})
        client.apply({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "default", "namespace": name}})
    objects = (virtual_functions.hosts_config_map(["dpu-host-0"]), *virtual_functions.policies(SERVED))
    for each in objects:
        client.apply(each)
    eventually(lambda: has_function(admitted(client)), "the policy to be in force")
    yield client
    for each in reversed(objects):
        client.delete(f"{each['apiVersion']}/{each['kind']}", name_of(each), each["metadata"].get("namespace"))


def admitted(client, namespace=SHOP, *, meta=None, **spec):
    """Return a pod after admission, using a dry run."""
    containers = spec.pop("containers", [{"name": "web", "image": "web"}, {"name": "log", "image": "log"}])
    pod = {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": "web", "namespace": namespace, **(meta or {})},
        "spec": {"containers": containers, **spec},
    }
    return client.request("POST", client.resource("v1/Pod").path(namespace), pod, query="dryRun=All")


def has_function(pod):
    """Return whether the pod has the annotation, resources and toleration for a host. It must have all or none."""
    found = [
        (pod["metadata"].get("annotations") or {}).get("v1.multus-cni.io/default-network") == "default/dpu",
        pod["spec"]["containers"][0]["resources"].get("requests", {}).get(DEVICE) == "1",
        pod["spec"]["containers"][0]["resources"].get("limits", {}).get(DEVICE) == "1",
        any(each.get("key") == "dpu.openshift.io/host" for each in pod["spec"].get("tolerations") or []),
    ]
    assert len(set(found)) == 1, pod
    return found[0]


RESOURCES = {"requests": {"cpu": "1"}, "limits": {"memory": "1Gi"}}
SHAPES = {
    "plain": {},
    "with annotations": {"meta": {"annotations": {"a": "b"}}},
    "with resources": {"containers": [{"name": "web", "image": "web", "resources": RESOURCES}]},
    "with tolerations": {"tolerations": [{"key": "gpu", "operator": "Exists"}]},
    "with init containers": {"initContainers": [{"name": "init", "image": "init"}]},
    "with affinity": {"affinity": affinity("elsewhere")},
}


@pytest.mark.parametrize("shape", SHAPES)
def test_pod_in_labelled_namespace_gets_a_vf(admin, shape):
    pod = admitted(admin, **SHAPES[shape])
    assert has_function(pod)
    original = SHAPES[shape]
    assert original.get("meta", {}).get("annotations", {}).items() <= pod["metadata"]["annotations"].items()
    assert [each["key"] for each in original.get("tolerations", [])] == [
        each["key"] for each in pod["spec"]["tolerations"] if each["key"] == "gpu"
    ]
    assert not has_function(admitted(admin, OTHER, **SHAPES[shape]))


def test_pod_that_tolerates_everything_can_be_updated(admin):
    """PodTolerationRestriction removes redundant tolerations from each write, but an update may not remove one."""
    container = {"name": "web", "image": "web", "resources": RESOURCES}
    spec = {"containers": [container], "tolerations": [{"operator": "Exists"}]}
    admin.create({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "tolerant", "namespace": SHOP}, "spec": spec})
    try:
        pod = admin.patch("v1/Pod", "tolerant", {"metadata": {"labels": {"app": "web"}}}, SHOP)
    finally:
        admin.delete("v1/Pod", "tolerant", SHOP, grace=0)
    assert pod["spec"]["containers"][0]["resources"]["requests"][DEVICE] == "1"


def test_scheduled_pod_selects_served_hosts(admin):
    assert admitted(admin)["spec"]["nodeSelector"] == dict([SERVED])
    assert admitted(admin, nodeSelector={"rack": "r7"})["spec"]["nodeSelector"] == dict([SERVED], rack="r7")
    pinned = admitted(admin, nodeName="dpu-host-0")
    assert has_function(pinned)
    assert "nodeSelector" not in pinned["spec"]


def assert_ready_for_primary_network(pod):
    assert pod["metadata"]["annotations"]["v1.multus-cni.io/default-network"] == "openshift-ovn-kubernetes/default"
    assert pod["spec"]["containers"][0]["resources"] == {"requests": {DEVICE: "2"}, "limits": {DEVICE: "2"}}


def test_pod_of_a_primary_network_gets_two_vfs(admin):
    assert_ready_for_primary_network(admitted(admin, BLUE))


def workload(lab, name, *options):
    return cli.main(
        ["hosts", "workload", name, "--yes", f"--tenant-kubeconfig={lab.tenant.admin_kubeconfig}", *options]
    )


def test_workload_follows_the_primary_network(admin, running_lab):
    template = {"metadata": {"labels": {"app": "web"}}, "spec": {"containers": [{"name": "web", "image": "web"}]}}
    spec = {"selector": {"matchLabels": {"app": "web"}}, "template": template}
    admin.apply(
        {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web", "namespace": BLUE}, "spec": spec}
    )
    try:
        assert workload(running_lab, f"{BLUE}/deployment/web") == 0
        assert_ready_for_primary_network(admin.get("apps/v1/Deployment", "web", BLUE)["spec"]["template"])
    finally:
        admin.delete("apps/v1/Deployment", "web", BLUE)


def test_pods_that_opt_out_are_not_mutated(admin):
    assert not has_function(admitted(admin, hostNetwork=True))
    assert not has_function(admitted(admin, meta={"labels": {OPT_IN: "false"}}))
    chosen = admitted(admin, meta={"annotations": {"v1.multus-cni.io/default-network": "mine/other"}})
    assert DEVICE not in chosen["spec"]["containers"][0]["resources"].get("requests", {})


def test_policy_keeps_a_higher_request(admin):
    pod = admitted(admin, containers=[{"name": "web", "image": "web", "resources": {"limits": {DEVICE: "3"}}}])
    assert pod["spec"]["containers"][0]["resources"] == {"requests": {DEVICE: "3"}, "limits": {DEVICE: "3"}}


def test_pod_with_its_own_request_gets_the_network_but_no_second_vf(admin):
    own = {"requests": {DEVICE: "1"}, "limits": {DEVICE: "1"}}
    pod = admitted(
        admin, containers=[{"name": "web", "image": "web"}, {"name": "log", "image": "log", "resources": own}]
    )
    assert DEVICE not in pod["spec"]["containers"][0]["resources"].get("requests", {})
    assert pod["metadata"]["annotations"] == {virtual_functions.NETWORK: "default/dpu"}


@pytest.mark.parametrize("namespace", [SHOP, BLUE])
def test_debug_copy_gets_the_network_of_its_original(admin, running_lab, namespace):
    metadata, spec = {"name": "original", "namespace": namespace}, {"containers": [{"name": "web", "image": "web"}]}
    original = admin.create({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec})
    kubectl = [binaries.path("kubectl"), f"--kubeconfig={running_lab.tenant.admin_kubeconfig}", f"-n={namespace}"]
    try:
        subprocess.run(
            [*kubectl, "debug", "original", "--copy-to=copy", "--image=tools", "--profile=general"], check=True
        )
        copy = admin.get("v1/Pod", "copy", namespace)
    finally:
        for name in ("original", "copy"):
            admin.delete("v1/Pod", name, namespace, grace=0)
    assert copy["metadata"]["annotations"] == original["metadata"]["annotations"]
    assert copy["spec"]["tolerations"] == original["spec"]["tolerations"]
    web, debugger = (each["resources"] for each in copy["spec"]["containers"])
    assert (web, debugger) == (original["spec"]["containers"][0]["resources"], {})


def test_daemon_set_pod_gets_a_vf_only_on_hosts(admin):
    assert has_function(admitted(admin, OTHER, affinity=affinity("dpu-host-0")))
    in_shop = admitted(admin, SHOP, affinity=affinity("dpu-host-0"))
    assert [each["key"] for each in in_shop["spec"]["tolerations"]].count("dpu.openshift.io/host") == 1
    assert not has_function(admitted(admin, OTHER, affinity=affinity("worker-0")))


def test_daemon_set_still_runs_on_workers(admin):
    owner = {"apiVersion": "apps/v1", "kind": "DaemonSet", "name": "logs", "uid": "1", "controller": True}
    meta = {"ownerReferences": [owner]}
    assert not has_function(admitted(admin, meta=meta, affinity=affinity("worker-0")))
    assert has_function(admitted(admin, meta=meta, affinity=affinity("dpu-host-0")))


def test_missing_host_list_affects_only_daemon_sets(admin):
    admin.delete("v1/ConfigMap", "dpu-hosts", "default")
    on_host = {"affinity": affinity("dpu-host-0")}
    eventually(lambda: not has_function(admitted(admin, OTHER, **on_host)), "the policy for DaemonSets to do nothing")
    assert has_function(admitted(admin))
    admin.apply(virtual_functions.hosts_config_map(["dpu-host-0"]))
    eventually(lambda: has_function(admitted(admin, OTHER, **on_host)), "the policy to be in force again")


@pytest.mark.parametrize(("kind", "api_kind"), [("deployment", "apps/v1/Deployment"), ("cronjob", "batch/v1/CronJob")])
@pytest.mark.parametrize("way", ["verb", "printed by the superseded flag"])
def test_workload_gets_and_loses_a_vf(admin, running_lab, capsys, *, kind, api_kind, way):
    template = {
        "spec": {"containers": [{"name": "log", "image": "log"}, {"name": "web", "image": "web"}], "tolerations": [GPU]}
    }
    labels = {"app": "web"}
    spec = {"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}} | template}
    if kind == "cronjob":
        job = {"template": {"spec": template["spec"] | {"restartPolicy": "Never"}}}
        spec = {"schedule": "0 0 1 1 *", "jobTemplate": {"spec": job}}
    version = api_kind.rpartition("/")[0]
    admin.create(
        {
            "apiVersion": version,
            "kind": api_kind.rpartition("/")[2],
            "metadata": {"name": "web", "namespace": OTHER},
            "spec": spec,
        }
    )
    try:

        def patched(*options):
            if way == "verb":
                assert workload(running_lab, f"{OTHER}/{kind}/web", *options) == 0
            else:
                flags = ["-f", "unused.yaml", f"--kubeconfig={running_lab.tenant.admin_kubeconfig}", *options]
                assert cli.main(["hosts", *flags, "--workload", f"{OTHER}/{kind}/web"]) == 0
                command = shlex.split(capsys.readouterr().out)
                subprocess.run([binaries.path("kubectl"), *command[1:]], check=True, capture_output=True)
            return admin.get(api_kind, "web", OTHER)["spec"]

        original = admin.get(api_kind, "web", OTHER)["spec"]
        found = patched()
        template = found["jobTemplate"]["spec"]["template"] if kind == "cronjob" else found["template"]
        assert has_function(template)
        assert [each["name"] for each in template["spec"]["containers"]] == ["log", "web"]
        assert template["spec"]["nodeSelector"] == dict([SERVED])
        assert GPU in template["spec"]["tolerations"]
        assert patched("--undo") == original
    finally:
        admin.delete(api_kind, "web", OTHER)


def test_missing_workload_is_reported(running_lab, capsys):
    assert workload(running_lab, "shop/deployment/none") == 1
    assert "has no Deployment shop/none.\nWrite it as <namespace>/<kind>/<name>" in capsys.readouterr().err


def test_pod_network_daemon_set_needs_the_policy(admin, running_lab, capsys):
    """Keep this test last: after the policy was recreated, the API server has missed changes of its ConfigMap."""
    labels = {"app": "logs"}
    template = {"metadata": {"labels": labels}, "spec": {"containers": [{"name": "logs", "image": "logs"}]}}
    spec = {"selector": {"matchLabels": labels}, "template": template}
    admin.apply(
        {"apiVersion": "apps/v1", "kind": "DaemonSet", "metadata": {"name": "logs", "namespace": OTHER}, "spec": spec}
    )
    assert workload(running_lab, f"{OTHER}/daemonset/logs", "--dry-run") == 0
    assert "podvf" not in capsys.readouterr().out
    policy = virtual_functions.policies(SERVED)[2]
    admin.delete(f"{policy['apiVersion']}/{policy['kind']}", name_of(policy))
    try:
        assert workload(running_lab, f"{OTHER}/daemonset/logs", "--dry-run") == 1
        assert "can't run on hosts" in capsys.readouterr().err
    finally:
        admin.apply(policy)
        admin.delete("apps/v1/DaemonSet", "logs", OTHER)
    eventually(lambda: has_function(admitted(admin, OTHER, affinity=affinity("dpu-host-0"))), "the policy to be back")


def test_verb_patches_a_workload_only_when_confirmed(admin, running_lab, capsys):
    kind, labels = "apps/v1/Deployment", {"app": "shop"}
    template = {"metadata": {"labels": labels}, "spec": {"containers": [{"name": "c", "image": "registry.example/a"}]}}
    spec = {"replicas": 0, "selector": {"matchLabels": labels}, "template": template}
    metadata = {"name": "verb", "namespace": OTHER}
    before = admin.apply({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": metadata, "spec": spec})

    def run(*options):
        tenant = f"--tenant-kubeconfig={running_lab.tenant.admin_kubeconfig}"
        code = cli.main(["hosts", "workload", f"{OTHER}/deployment/verb", tenant, *options])
        return code, "openshift.io/podvf" in str(admin.get(kind, "verb", OTHER)["spec"])

    assert (run("--dry-run"), run(), run("--yes")) == ((0, False), (1, False), (0, True))
    capsys.readouterr()
    assert (run("--yes"), "needs no change" in capsys.readouterr().out) == ((0, True), True)
    assert run("--undo", "--yes") == (0, False)
    assert admin.get(kind, "verb", OTHER)["spec"]["template"]["spec"] == before["spec"]["template"]["spec"]

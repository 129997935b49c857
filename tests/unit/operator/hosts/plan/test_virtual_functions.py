"""Tests for the workload patch: it adds what pods need on a host, and keeps what they already have."""

import pytest

from dpu_operator.hosts.plan import virtual_functions

SERVED = ("example.com/has-dpu", "yes")
ON_HOSTS = {"key": "dpu.openshift.io/host", "operator": "Exists", "effect": "NoSchedule"}


def workload(kind="Deployment", **spec):
    template = {"spec": {"containers": [{"name": "web"}, {"name": "log"}], **spec}}
    made = {"kind": kind, "metadata": {"name": "web"}, "spec": {"template": template}}
    return made if kind != "CronJob" else made | {"spec": {"jobTemplate": {"spec": {"template": template}}}}


def test_patch_requests_a_vf_and_the_default_network():
    template = virtual_functions.build_patch(workload(), SERVED)["spec"]["template"]
    assert template["metadata"]["annotations"] == {"v1.multus-cni.io/default-network": "default/dpu"}
    device = {"openshift.io/podvf": "1"}
    assert template["spec"]["containers"] == [{"name": "web", "resources": {"requests": device, "limits": device}}]
    of_job = virtual_functions.build_patch(workload("CronJob"), SERVED)
    assert of_job["spec"]["jobTemplate"]["spec"]["template"] == template


@pytest.mark.parametrize(
    ("kind", "spec", "needs_policy"),
    [
        ("DaemonSet", {}, True),
        ("DaemonSet", {"hostNetwork": True}, False),
        ("Deployment", {"hostNetwork": True}, False),
    ],
)
def test_daemon_sets_and_host_network_pods_get_only_the_toleration(kind, spec, needs_policy):
    assert virtual_functions.build_patch(workload(kind, **spec), SERVED)["spec"]["template"] == {
        "spec": {"tolerations": [ON_HOSTS]}
    }
    assert virtual_functions.needs_policy(workload(kind, **spec)) is needs_policy


def test_toleration_is_added_once_and_others_are_kept():
    gpu = {"key": "gpu", "operator": "Exists"}
    for there in ([gpu], [gpu, ON_HOSTS]):
        template = virtual_functions.build_patch(workload(tolerations=there), SERVED)["spec"]["template"]
        assert template["spec"]["tolerations"] == [gpu, ON_HOSTS]


@pytest.mark.parametrize(
    ("minor", "has"), [((4, 20), False), ((4, 22), False), ((4, 23), True), ((5, 0), True), (None, False)]
)
def test_policies_need_a_release_that_supports_them(minor, has):
    assert virtual_functions.has_policies(minor) is has


def test_pod_of_a_primary_network_gets_two_functions_until_undone():
    template = virtual_functions.build_patch(workload(), SERVED, primary_network=True)["spec"]["template"]
    assert template["metadata"]["annotations"] == {virtual_functions.NETWORK: "openshift-ovn-kubernetes/default"}
    assert template["spec"]["containers"][0]["resources"]["limits"] == {"openshift.io/podvf": "2"}
    undone = virtual_functions.build_reverse_patch({"spec": {"template": template}}, SERVED)["spec"]["template"]
    assert undone["metadata"]["annotations"] == {virtual_functions.NETWORK: None}


def test_reverse_patch_removes_the_request_from_any_container():
    device = {"openshift.io/podvf": None}
    changed = workload(tolerations=[ON_HOSTS])
    template = changed["spec"]["template"]
    template["metadata"] = {"annotations": {virtual_functions.NETWORK: "default/dpu"}}
    template["spec"]["containers"][1]["resources"] = {"limits": {"openshift.io/podvf": "1"}}
    assert virtual_functions.build_reverse_patch(changed, SERVED)["spec"]["template"] == {
        "metadata": {"annotations": {virtual_functions.NETWORK: None}},
        "spec": {
            "tolerations": None,
            "containers": [{"name": "log", "resources": {"requests": device, "limits": device}}],
        },
    }


def test_reverse_patch_keeps_another_network_and_other_tolerations():
    gpu = {"key": "gpu", "operator": "Exists"}
    other = workload(tolerations=[gpu, ON_HOSTS])
    other["spec"]["template"]["metadata"] = {"annotations": {virtual_functions.NETWORK: "mine/other"}}
    assert virtual_functions.build_reverse_patch(other, SERVED)["spec"]["template"] == {"spec": {"tolerations": [gpu]}}


@pytest.mark.parametrize(("spec", "selector"), [({}, dict([SERVED])), ({"nodeName": "host-0"}, None)])
def test_scheduled_pods_select_served_hosts(spec, selector):
    template = virtual_functions.build_patch(workload(**spec), SERVED)["spec"]["template"]
    assert template["spec"].get("nodeSelector") == selector


@pytest.mark.parametrize("fields", [("limits",), ("limits", "requests")])
@pytest.mark.parametrize(
    ("before", "primary", "patched"),
    [
        ({"web": "2"}, False, ("web", "2")),
        ({"web": "3"}, True, ("web", "3")),
        ({"web": "1"}, True, ("web", "2")),
        ({"web": "0"}, False, ("web", "1")),
        ({"log": "1"}, False, ("log", "1")),
        ({"web": "1", "log": "1"}, True, ("web", "1")),
    ],
)
def test_patch_adds_only_the_missing_functions(fields, before, primary, patched):
    found = workload()
    for container in found["spec"]["template"]["spec"]["containers"]:
        if count := before.get(container["name"]):
            container["resources"] = {field: {"openshift.io/podvf": count} for field in fields}
    patch = virtual_functions.build_patch(found, SERVED, primary_network=primary)
    (container,) = patch["spec"]["template"]["spec"]["containers"]
    assert (container["name"], container["resources"]["limits"]["openshift.io/podvf"]) == patched

"""Moves the infra cluster to an OpenShift release, and reads which image each DPU runs."""

from tools.lab.tenant.upgrade import DAEMON_SET, RELEASE

SPACE, OURS = "tenant-1", "ovnkube-node"


def infra_image(release):
    """Return the infra cluster's image for a release."""
    return "registry.example.com/ovn-kubernetes@sha256:" + release.replace(".", "").ljust(8, "0") * 8


def infra(stage, release):
    """Move the infra cluster to a release, which provides that release's image for the DPUs."""
    admin = stage.lab.infra.admin
    item = admin.get(DAEMON_SET, OURS, "openshift-ovn-kubernetes")
    containers = [
        each | {"image": infra_image(release)} if each["name"] == "ovnkube-controller" else each
        for each in item["spec"]["template"]["spec"]["containers"]
    ]
    patch = {
        "metadata": {"annotations": {RELEASE: release}},
        "spec": {"template": {"spec": {"containers": containers}}},
    }
    admin.patch(DAEMON_SET, OURS, patch, "openshift-ovn-kubernetes")


def images(stage):
    """Return the image that each DPU runs."""
    pods = stage.lab.infra.admin.list("v1/Pod", SPACE, labels="app=ovnkube-node")
    return {str(pod["spec"].get("nodeName")): pod["spec"]["containers"][-1]["image"] for pod in pods}

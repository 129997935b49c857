"""Renders the DPUs' DaemonSet `ovnkube-node` for each topology, and the ConfigMap with its settings.

The manifests have the containers and mounts that the cluster-network-operator gives to ovnkube-node, except those for
the CNI plugin, which a DPU does not run. This module fills in what differs between tenants.
"""

from collections.abc import Mapping

from dpu_operator.model.clusters import InfraCluster, TenantCluster
from dpu_operator.model.fields import dig, list_at, map_at, name_of, text_at
from dpu_operator.model.kinds import Obj
from dpu_operator.model.objects import DPU_LABEL
from dpu_operator.plan.objects import manifest, meta, stamp
from dpu_operator.plan.ovnkube.bootstrap_kubeconfig import BOOTSTRAP, MOUNT, current_ref
from dpu_operator.plan.ovnkube.image import DAEMON_SET_NAME, ImageChoice
from dpu_operator.plan.ovnkube.script_map import SCRIPTS, scripts_name
from dpu_operator.plan.ovnkube.service_account import SERVICE_ACCOUNT_NAME
from dpu_operator.plan.ovnkube.settings import DpuSettings, is_pod_value
from dpu_operator.plan.tenant.node_identity import IdentityMethod
from dpu_operator.plan.tenant.topology import Topology
from dpu_shared.errors import UserError

DPU_CONF = "ovnkube-config-dpu"
"""ConfigMap with the DPUs' own ovnkube.conf."""
HASH_PREFIX = "dpu.openshift.io/hash-"
"""The pod template has one hash annotation per input, so changing an input rolls the pods."""

# The ports of the databases on the masters (CNO bindata/network/ovn-kubernetes/self-hosted/ovnkube-master.yaml).
NB_PORT = 9641
SB_PORT = 9642

_MANIFESTS = {
    Topology.INTERCONNECT: "ovnkube-node-interconnect",
    Topology.CENTRAL: "ovnkube-node-central",
    Topology.SINGLE_ZONE: "ovnkube-node-central",
}
_OPERATORS_WITH_VALUES = ("In", "NotIn")
_OPERATORS = (*_OPERATORS_WITH_VALUES, "Exists", "DoesNotExist")


def dpu_conf_map(infra: InfraCluster, settings: DpuSettings) -> Obj:
    data = {"ovnkube.conf": settings.conf}
    return stamp({"apiVersion": "v1", "kind": "ConfigMap", "metadata": meta(infra, DPU_CONF), "data": data})


def daemon_set(
    infra: InfraCluster,
    *,
    topology: Topology,
    image: ImageChoice,
    pool_selector: Obj,
    settings: DpuSettings,
    hashes: Mapping[str, str],
    db_addresses: tuple[str, ...] = (),
    method: IdentityMethod = IdentityMethod.KUBECONFIG,
    max_unavailable: int = 1,
) -> Obj:
    """Render the DaemonSet.

    Args:
        infra: provides the namespace and the owner.
        topology: the tenant's topology.
        image: the image to run. Its `image` must not be None.
        pool_selector: `spec.nodeSelector` of the pool.
        settings: the DPUs' settings.
        hashes: the hash of each input that must roll the pods when it changes, by short name.
        db_addresses: IPs of the tenant's masters (central and single-zone).
        method: how ovnkube authenticates to the tenant's API server.
        max_unavailable: how many DPUs may be without ovnkube at once in a rollout.

    Raises:
        UserError: the pool's nodeSelector can't be used.

    """
    result = manifest(_MANIFESTS[topology])
    result["metadata"] = meta(infra, DAEMON_SET_NAME)
    result["metadata"]["annotations"] |= image.annotations
    result["spec"]["updateStrategy"]["rollingUpdate"]["maxUnavailable"] = max_unavailable
    template = result["spec"]["template"]
    template["metadata"]["annotations"] |= {HASH_PREFIX + name: value for name, value in sorted(hashes.items())}
    pod = template["spec"]
    pod["affinity"] = {"nodeAffinity": node_affinity(pool_selector)}
    pod["serviceAccountName"] = SERVICE_ACCOUNT_NAME
    arguments = list(_arguments(topology, settings, db_addresses))
    variables = {**settings.env, "DPU_OWNER": infra.owner, "OVN_TOPOLOGY": topology.value}
    for container in (*pod["initContainers"], *pod["containers"]):
        container["image"] = image.image
        _fill_env(container, variables)
        if container["name"] in ("ovnkube-controller", "ovnkube-node") and arguments:
            container["args"] = arguments
    if method is IdentityMethod.BOOTSTRAP:
        _use_bootstrap_secret(pod, infra.owner)
    for volume in pod["volumes"]:
        if dig(volume, "secret", "secretName") == BOOTSTRAP:
            volume["secret"]["secretName"] = current_ref(infra).name
        if dig(volume, "configMap", "name") == SCRIPTS:
            volume["configMap"]["name"] = scripts_name()
    return stamp(result)


def with_update_strategy(daemon_set: Obj, *, at_once: int, held: bool, notes: Mapping[str, str]) -> Obj:
    """Return a copy of the DaemonSet with the update strategy and annotations for the current step of a rollout.

    Args:
        daemon_set: the DaemonSet without a rollout in progress.
        at_once: how many DPUs may be without ovnkube.
        held: whether to keep the DaemonSet controller from replacing pods.
        notes: the annotations to add.

    """
    strategy = {
        "type": "OnDelete" if held else "RollingUpdate",
        "rollingUpdate": {**daemon_set["spec"]["updateStrategy"]["rollingUpdate"], "maxUnavailable": at_once},
    }
    metadata = daemon_set["metadata"]
    return stamp(
        {
            **daemon_set,
            "metadata": {**metadata, "annotations": {**metadata["annotations"], **notes}},
            "spec": {**daemon_set["spec"], "updateStrategy": strategy},
        }
    )


def _use_bootstrap_secret(pod: Obj, owner: str) -> None:
    """Mount the Secret for node identity, and set the variables that make ovnkube request a certificate."""
    volume = {"name": "tenant-bootstrap", "secret": {"secretName": BOOTSTRAP, "defaultMode": 0o400}}
    pod["volumes"] = [volume if each["name"] == "tenant-kubeconfig" else each for each in pod["volumes"]]
    mount = {"name": "tenant-bootstrap", "mountPath": MOUNT, "readOnly": True}
    variables = [
        {"name": "OVN_IDENTITY", "value": IdentityMethod.BOOTSTRAP.value},
        {"name": "DPU_OWNER", "value": owner},
    ]
    for container in pod["containers"]:
        mounts = container["volumeMounts"]
        if any(each["name"] == "tenant-kubeconfig" for each in mounts):
            container["volumeMounts"] = [mount if each["name"] == "tenant-kubeconfig" else each for each in mounts]
            container["env"] = [*container["env"], *variables]


def _fill_env(container: Obj, variables: Mapping[str, str]) -> None:
    """Set those variables that the manifest names without a value."""
    for variable in container.get("env", []):
        if "value" not in variable and "valueFrom" not in variable:
            variable["value"] = variables[variable["name"]]


def _arguments(topology: Topology, settings: DpuSettings, addresses: tuple[str, ...]) -> tuple[str, ...]:
    if topology is Topology.INTERCONNECT:
        return settings.flags
    return (
        *settings.flags,
        *_database_flags("nb", NB_PORT, addresses),
        *_database_flags("sb", SB_PORT, addresses),
    )


def _database_flags(database: str, port: int, addresses: tuple[str, ...]) -> tuple[str, ...]:
    return (
        f"--{database}-address=" + ",".join(f"ssl:{address}:{port}" for address in addresses),
        f"--{database}-client-privkey=/ovn-cert/tls.key",
        f"--{database}-client-cert=/ovn-cert/tls.crt",
        f"--{database}-client-cacert=/ovn-ca/ca-bundle.crt",
        # The common name that CNO gives to ovn-cert, which the servers on the masters also present.
        f"--{database}-cert-common-name=ovn",
    )


def db_addresses(tenant: TenantCluster) -> tuple[str, ...]:
    """Return the database addresses of central OVN: the masters' InternalIPs, oldest node first, as CNO lists them."""
    masters = [
        node
        for node in tenant.nodes
        if any(
            f"node-role.kubernetes.io/{role}" in map_at(node, "metadata", "labels")
            for role in ("master", "control-plane")
        )
    ]
    masters.sort(key=lambda node: (text_at(node, "metadata", "creationTimestamp"), name_of(node)))
    return tuple(address for node in masters if is_pod_value(address := _internal_ip(node)))


def _internal_ip(node: Obj) -> str:
    for address in list_at(node, "status", "addresses"):
        if dig(address, "type") == "InternalIP":
            return text_at(address, "address")
    return ""


def node_affinity(selector: Obj) -> Obj:
    """Convert a LabelSelector to a required node affinity, limited to nodes that infra's own ovnkube-node avoids.

    Raises:
        UserError: it selects every node, or has an operator that does not exist.

    """
    expressions: list[Obj] = [
        {"key": key, "operator": "In", "values": [value]}
        for key, value in sorted(map_at(selector, "matchLabels").items())
    ]
    for entry in list_at(selector, "matchExpressions"):
        key = text_at(entry, "key")
        operator = text_at(entry, "operator")
        if not key or operator not in _OPERATORS:
            raise UserError(
                f"The pool's nodeSelector has an expression that can't be used ({key[:60]} {operator[:20]}).",
                f"Use one of the operators {', '.join(_OPERATORS)} in the MachineConfigPool.",
            )
        values = {"values": list_at(entry, "values")} if operator in _OPERATORS_WITH_VALUES else {}
        expressions.append({"key": key, "operator": operator, **values})
    if not expressions:
        raise UserError(
            "The pool's nodeSelector is empty, so it does not distinguish the DPUs from other nodes.",
            "Give the MachineConfigPool a spec.nodeSelector, such as matchLabels node-role.kubernetes.io/dpu.",
        )
    expressions.append({"key": DPU_LABEL, "operator": "Exists"})
    return {
        "requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [{"matchExpressions": expressions}]}
    }

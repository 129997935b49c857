"""Renders the objects that all hosts of a tenant share. They do not affect nodes outside the pool `dpu-host`."""

import json
import re

from dpu_operator.hosts.plan import host_services
from dpu_operator.hosts.plan.names import (
    ATTACHMENT_REF,
    DEFAULT_NETWORK_REF,
    MACHINE_CONFIG_REF,
    MANAGEMENT,
    NETWORK_REF,
    OFFLOAD_REF,
    PODS,
    POOL,
    POOL_LABELS,
    POOL_REF,
    PREFIX,
    SRIOV_CONFIG_REF,
)
from dpu_operator.model.fields import dig, list_at, map_at, text_at
from dpu_operator.model.kinds import Obj
from dpu_operator.model.objects import FIELD_MANAGER, RESOURCE_ANNOTATION, Ref
from dpu_operator.plan.delivery import pool_state
from dpu_operator.plan.delivery.machineconfig import IGNITION_VERSION, ROLE_LABEL, TreeFile, file_entry
from dpu_operator.plan.diff import differences
from dpu_operator.plan.objects import PART_OF_LABEL

RESOURCE_KEY = "mgmt-port-resource-name"
COUNT_KEY = "mgmt-port-resource-count"
DEVICE_PLUGIN_GATE = "blockDevicePluginUntilConfigured"
_NETWORK_MANAGER = "/etc/NetworkManager/conf.d/90-dpu-network-operator.conf"
_UNMANAGED_DEVICES = b"""\
# ovnkube configures these. NetworkManager would ask a DHCP server for their addresses.
[device-ovn-k8s]
match-device=interface-name:ovn-k8s-*
managed=0
"""
_NEVER_START = """\
# Open vSwitch runs on this host's DPU. The condition is never true.
[Unit]
ConditionPathExists=!/
"""


def pool() -> Obj:
    """Return the hosts' own pool. `maxUnavailable` and `paused` are left to the administrator."""
    meta = _meta(POOL_REF)
    meta["labels"] |= dict.fromkeys(POOL_LABELS, "")
    return {**pool_state.of_role(POOL), "metadata": meta}


def no_open_vswitch() -> Obj:
    """Return the hosts' MachineConfig."""
    config = _switch_off_config()
    config["storage"]["files"] += host_services.files()
    config["systemd"]["units"] += host_services.units()
    meta = _meta(MACHINE_CONFIG_REF)
    meta["labels"][ROLE_LABEL] = POOL
    return _object(MACHINE_CONFIG_REF, meta, spec={"config": config})


def lacks_only_services(live: Obj | None) -> bool:
    """Return whether the hosts' MachineConfig is that of release 0.4.0, with which a host can still be served."""
    return not any(differences(_switch_off_config(), dig(live, "spec", "config"), "spec.config"))


def _switch_off_config() -> Obj:
    """Return the Ignition configuration that leaves Open vSwitch to the DPU.

    ovnkube on a host reads the address of the card's port, which `ovs-configuration.service` would move to a bridge.
    Other units fail without Open vSwitch, or wait for it indefinitely while the kubelet waits for them. They come from
    MCO's templates/common; tools/lab/hosts/worker-config.yaml describes each.

    Disabling a unit is not enough, because systemd still starts it for any unit that requires it. A mask would outlive
    this MachineConfig: the machine-config-daemon removes it only for `mask: false`, which the workers' configuration
    does not have (`writeUnit` in MCO's pkg/daemon/file_writers.go). So each unit gets a drop-in with a false condition.
    A skipped unit does not fail those that require it, and a drop-in for a unit that does not exist is ignored.
    """
    dropins = [{"name": "90-dpu-network-operator.conf", "contents": _NEVER_START}]
    units: list[Obj] = [
        {"name": "mtu-migration.service"},
        {"name": "nmstate-configuration.service"},
        {"name": "openvswitch-ipsec.service"},
        # `mask: false` removes the mask that earlier releases set.
        {"name": "openvswitch.service", "enabled": False, "mask": False},
        {"name": "ovs-configuration.service", "enabled": False},
        {"name": "ovs-vswitchd.service"},
        {"name": "ovsdb-server.service", "enabled": False},
        {"name": "wait-for-br-ex-up.service", "enabled": False},
        {"name": "wait-for-ipsec-connect.service"},
    ]
    return {
        "ignition": {"version": IGNITION_VERSION},
        "storage": {"files": [file_entry(_NETWORK_MANAGER, TreeFile(0o644, _UNMANAGED_DEVICES))]},
        "systemd": {"units": [unit | {"dropins": dropins} for unit in units]},
    }


def sriov_config(live: Obj | None, *, keep_firmware_plugin: bool = False) -> Obj:
    """Return the SR-IOV network operator's settings for hosts.

    The plugin `mellanox` would write the card's firmware, which a host can't do for a DPU. The feature gate would make
    the device plugin wait for the Service `kubernetes`, which a host reaches only through a virtual function from that
    same plugin (`runWaitForConfigCmd` in its cmd/sriov-network-config-daemon/waitforconfig.go).

    A new object also enables the webhooks, as that operator's example does. An existing one keeps its settings.
    """
    existing = map_at(live, "spec") if live else {"enableInjector": True, "enableOperatorWebhook": True}
    spec = {
        key: existing[key] for key in ("enableInjector", "enableOperatorWebhook", "disablePlugins") if key in existing
    }
    disabled = list_at(existing, "disablePlugins")
    if not keep_firmware_plugin and "mellanox" not in disabled:
        spec["disablePlugins"] = [*disabled, "mellanox"]
    spec["featureGates"] = {DEVICE_PLUGIN_GATE: False}
    return _object(SRIOV_CONFIG_REF, _name_meta(SRIOV_CONFIG_REF), spec=spec)


def blocks_device_plugin(config: Obj | None) -> bool:
    """Return whether a SriovOperatorConfig leaves that feature gate on, which is the default."""
    return dig(config, "spec", "featureGates", DEVICE_PLUGIN_GATE) is not False


def offload(live: Obj | None, functions: int | None = None) -> Obj:
    """Return the ConfigMap that names the resource of a host's own virtual functions, and their number.

    An existing name is kept, because hosts may be using it. So is the number, unless `functions` is given. The
    ConfigMap can also set the host label, but that is left unchanged: some of OpenShift's own pods avoid only nodes
    with the default label.
    """
    data = {RESOURCE_KEY: text_at(live, "data", RESOURCE_KEY) or PREFIX + MANAGEMENT}
    current = management_functions(live)
    if max(functions or 1, current) > 1:
        data[COUNT_KEY] = str(functions or current)
    return _object(OFFLOAD_REF, _name_meta(OFFLOAD_REF), data=data)


def management_functions(live: Obj | None) -> int:
    """Return how many virtual functions that ConfigMap requests for a host: one, plus one for each primary network."""
    count = text_at(live, "data", COUNT_KEY)
    return int(count) if re.fullmatch(r"\+?0*[1-9][0-9]{0,5}", count) else 1


def management_resource(live: Obj | None) -> str:
    """Return the name of that resource without its prefix, as policies use it."""
    return text_at(offload(live), "data", RESOURCE_KEY).rpartition("/")[2]


def attachment() -> Obj:
    """Return the network for pods with a virtual function: OVN-Kubernetes, attached through that function."""
    config = {"cniVersion": "0.3.1", "name": "ovn-kubernetes", "type": "ovn-k8s-cni-overlay", "ipam": {}, "dns": {}}
    meta = _meta(ATTACHMENT_REF)
    meta["annotations"] = {RESOURCE_ANNOTATION: PREFIX + PODS}
    return _object(ATTACHMENT_REF, meta, spec={"config": json.dumps(config)})


def default_network() -> Obj:
    """Return the annotation by which Multus passes a pod's first virtual function to ovnkube's own attachment."""
    meta = _name_meta(DEFAULT_NETWORK_REF) | {"annotations": {RESOURCE_ANNOTATION: PREFIX + PODS}}
    return _object(DEFAULT_NETWORK_REF, meta)


def ip_forwarding() -> Obj:
    """Return the setting that lets every node forward packets. Applying it restarts ovnkube on each."""
    gateway = {"gatewayConfig": {"ipForwarding": "Global"}}
    return _object(NETWORK_REF, _name_meta(NETWORK_REF), spec={"defaultNetwork": {"ovnKubernetesConfig": gateway}})


def gateway_config(network: Obj | None) -> Obj:
    """Return the gateway settings of the tenant's Network.operator.openshift.io."""
    return map_at(network, "spec", "defaultNetwork", "ovnKubernetesConfig", "gatewayConfig")


def _object(ref: Ref, meta: Obj, **content: Obj) -> Obj:
    return {"apiVersion": ref.kind.api_version, "kind": ref.kind.kind, "metadata": meta, **content}


def _name_meta(ref: Ref) -> Obj:
    return {"name": ref.name, **({"namespace": ref.namespace} if ref.namespace else {})}


def _meta(ref: Ref) -> Obj:
    """Return metadata for an object that this command fully owns. In other objects it sets only some fields."""
    return {**_name_meta(ref), "labels": {PART_OF_LABEL: FIELD_MANAGER}}

"""The names of the tenant objects for hosts. Other operators require some of these exact names."""

from dpu_operator.model.kinds import (
    CONFIG_MAP,
    DAEMON_SET,
    MACHINE_CONFIG,
    MACHINE_CONFIG_POOL,
    MUTATING_POLICY,
    MUTATING_POLICY_BINDING,
    NETWORK_ATTACHMENT,
    OPERATOR_NETWORK,
    SRIOV_CONFIG,
)
from dpu_operator.model.objects import SRIOV_NAMESPACE, Ref

MANAGER = "dpu-operator-hosts"
"""The field manager for hosts. The command and the operator share it, so that either can continue the other's work."""
POOL = "dpu-host"
"""The hosts' MachineConfigPool, and the role of its nodes and MachineConfigs."""
POOL_LABELS = tuple(f"pools.operator.machineconfiguration.openshift.io/{name}" for name in ("worker", POOL))
"""The labels of that pool. By the first, the usual KubeletConfig for workers selects it too."""
PREFIX = "openshift.io/"
"""The prefix that the SR-IOV network operator adds to resource names."""
MANAGEMENT = "mgmtvf"
"""The resource name of the host's own virtual function."""
PODS = "podvf"
"""The resource name of the virtual functions for its pods."""

POOL_REF = Ref(MACHINE_CONFIG_POOL, None, POOL)
MACHINE_CONFIG_REF = Ref(MACHINE_CONFIG, None, f"99-{POOL}-no-open-vswitch")
SRIOV_CONFIG_REF = Ref(SRIOV_CONFIG, SRIOV_NAMESPACE, "default")
DEVICE_PLUGIN_REF = Ref(DAEMON_SET, SRIOV_NAMESPACE, "sriov-device-plugin")
OFFLOAD_REF = Ref(CONFIG_MAP, "openshift-network-operator", "hardware-offload-config")
"""The host settings that the tenant's network operator reads."""
ATTACHMENT_REF = Ref(NETWORK_ATTACHMENT, "default", "dpu")
"""It is in `default`, because OpenShift's Multus lets pods of all namespaces use the networks there."""
DEFAULT_NETWORK_REF = Ref(NETWORK_ATTACHMENT, "openshift-ovn-kubernetes", "default")
"""ovnkube's own attachment for the default network. It accepts no other from the pods of a primary network."""
HOSTS_REF = Ref(CONFIG_MAP, ATTACHMENT_REF.namespace, "dpu-hosts")
"""Lists the hosts that DPUs serve, because admission policies cannot read Nodes."""
ADMISSION = ("dpu-virtual-functions", "dpu-virtual-functions-daemonsets")
"""The policies that give pods their virtual function, and their bindings."""
NETWORK_REF = Ref(OPERATOR_NETWORK, None, "cluster")
SHARED = (SRIOV_CONFIG_REF, OFFLOAD_REF, NETWORK_REF, DEFAULT_NETWORK_REF)
"""The tenant's own objects, in which hosts need some fields."""
SINGLE = (
    POOL_REF,
    MACHINE_CONFIG_REF,
    SRIOV_CONFIG_REF,
    OFFLOAD_REF,
    ATTACHMENT_REF,
    DEFAULT_NETWORK_REF,
    HOSTS_REF,
    *(Ref(kind, None, name) for name in ADMISSION for kind in (MUTATING_POLICY, MUTATING_POLICY_BINDING)),
)
"""The objects that exist once per tenant."""

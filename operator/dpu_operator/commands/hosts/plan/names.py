"""Names of what a tenant has for its hosts. Other programs look for some of them; the others are ours."""

from dpu_operator.kinds import (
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

POOL = "dpu-host"
"""The hosts' MachineConfigPool, and the role of its nodes and MachineConfigs."""
PREFIX = "openshift.io/"
"""What the SR-IOV network operator puts before the name of a resource."""
MANAGEMENT, PODS = "mgmtvf", "podvf"
"""Resources: the virtual function by which a host reaches the cluster's network, and those of its pods."""

POOL_REF = Ref(MACHINE_CONFIG_POOL, None, POOL)
MACHINE_CONFIG_REF = Ref(MACHINE_CONFIG, None, f"99-{POOL}-no-open-vswitch")
SRIOV_CONFIG_REF = Ref(SRIOV_CONFIG, SRIOV_NAMESPACE, "default")
DEVICE_PLUGIN_REF = Ref(DAEMON_SET, SRIOV_NAMESPACE, "sriov-device-plugin")
OFFLOAD_REF = Ref(CONFIG_MAP, "openshift-network-operator", "hardware-offload-config")
"""What the tenant's network operator reads about hosts."""
ATTACHMENT_REF = Ref(NETWORK_ATTACHMENT, "default", "dpu")
"""In `default`, from where OpenShift's Multus lets pods of every namespace use it."""
HOSTS_REF = Ref(CONFIG_MAP, ATTACHMENT_REF.namespace, "dpu-hosts")
"""Names the hosts that their DPUs serve, for admission policies, which can't look at nodes."""
ADMISSION = ("dpu-virtual-functions", "dpu-virtual-functions-daemonsets")
"""The policies that give pods their virtual function, and their bindings."""
NETWORK_REF = Ref(OPERATOR_NETWORK, None, "cluster")
SINGLE = (
    POOL_REF,
    MACHINE_CONFIG_REF,
    SRIOV_CONFIG_REF,
    OFFLOAD_REF,
    ATTACHMENT_REF,
    HOSTS_REF,
    *(Ref(kind, None, name) for name in ADMISSION for kind in (MUTATING_POLICY, MUTATING_POLICY_BINDING)),
)
"""The objects that are made once for a tenant."""

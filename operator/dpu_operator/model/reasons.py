"""Every reason that a condition, a DPU in the status or an Event can have.

`make reference` writes each group into docs/troubleshooting.md. Do not rename a reason: scripts and alerts depend on
the names.
"""

# ruff: noqa: ISC004 - long cells of the table continue on the next line

import enum
import re
from typing import Self

from dpu_operator.model.course import Course


class Reason(enum.StrEnum):
    """A machine-readable reason, with its expected course, its meaning and its remedy."""

    course: Course
    meaning: str
    remedy: str

    def __new__(cls, word: str, course: Course, meaning: str, remedy: str = "nothing") -> Self:
        """Create a member whose value is `word`."""
        member = str.__new__(cls, word)
        member._value_ = word
        member.course = course
        member.meaning = meaning
        member.remedy = remedy
        return member

    @property
    def description(self) -> str:
        """The meaning as a message: capitalized, with a final period, and without Markdown links."""
        plain = re.sub(r"\[([^]]+)\]\([^)]*\)", r"\1", self.meaning)
        return f"{plain[:1].upper()}{plain[1:].rstrip('.')}."

    # fmt: off

    # Reasons on several conditions
    NOT_OBSERVED_YET = ("NotObservedYet", Course.TRANSIENT,
        "the operator has just started and has not seen this object",
        "wait; if it persists, see the log for an API server that rejects requests or is unreachable")
    POOL_CONFLICT = ("PoolConflict", Course.PERSISTENT,
        "another OVNKubeConfig already uses the same pool or namespace, so this one does nothing",
        "delete one, or give this one its own pool and namespace")
    NO_MACHINES = ("NoMachines", Course.IDLE,
        "the pool has no DPU, so nothing can be applied, ready or mapped",
        "label the DPUs' nodes to match the pool's `nodeSelector`")
    FOREIGN_OBJECT = ("ForeignObject", Course.PERSISTENT,
        "an object with another owner has a name that the operator needs; it is left alone",
        "rename or delete that object")
    RECONCILE_FAILED = ("ReconcileFailed", Course.PERSISTENT,
        "the operator hit a bug, so this resource's state is unknown and changes are not applied; running pods are "
        "not affected",
        "report it, with the traceback from the operator's log")
    OVER_BUDGET = ("OverBudget", Course.PERSISTENT,
        "the tenant has exceeded [its budget](limits.md#budgets), so it is not read; running pods are not "
        "affected, and the operator retries every minute",
        "ask the tenant's administrator about the objects in the message; for a very large tenant, raise "
        "`TENANT_MEMORY_BUDGET_MIB`")

    # MachineConfigApplied
    APPLIED = ("Applied", Course.HEALTHY, "every machine of the pool runs our MachineConfig")
    APPLIED_BY_DAEMON_SET = ("AppliedByDaemonSet", Course.HEALTHY,
        "[without OpenShift](without-openshift.md): every DPU's `dpu-agent` pod has the current agent and "
        "configuration")
    POOL_NOT_FOUND = ("PoolNotFound", Course.PERSISTENT,
        "MachineConfigPool `spec.poolName` does not exist, or the cluster is not OpenShift",
        "[create it](install.md#the-pool)")
    POOL_INVALID = ("PoolInvalid", Course.PERSISTENT,
        "the pool is built-in, has no `nodeSelector`, or does not take the worker's MachineConfigs; without "
        "OpenShift: this role's nodes are not DPUs",
        "correct the pool; `machineConfigSelector`: role `In [worker, <pool>]`")
    POOL_DOES_NOT_SELECT = ("PoolDoesNotSelect", Course.PERSISTENT,
        "the pool does not take MachineConfigs of its own role", "as for `PoolInvalid`")
    POOL_HAS_OTHER_NODES = ("PoolHasOtherNodes", Course.PERSISTENT,
        "the first MachineConfig would reboot nodes of the pool that are not labelled as DPUs, so it is not created",
        "label them `network.operator.openshift.io/dpu=` if they are DPUs; otherwise correct the pool or "
        "`spec.poolName`")
    FORBIDDEN = ("Forbidden", Course.PERSISTENT,
        "the operator may not read the pool or its rendered MachineConfig",
        "run `helm upgrade` [again](upgrade.md#upgrade-the-operator)")
    WAITING_FOR_TENANT = ("WaitingForTenant", Course.IDLE,
        "the first MachineConfig reboots every DPU, so it waits until the tenant is known to be supported",
        "see [TenantObjectsSynced](#tenantobjectssynced)")
    INVALID_MACHINE_CONFIG = ("InvalidMachineConfig", Course.PERSISTENT,
        "the MachineConfig or the agent's DaemonSet can't be built, usually because no agent image is known",
        "set `RELATED_IMAGE_AGENT` on the operator")
    MACHINE_CONFIG_FOREIGN = ("MachineConfigForeign", Course.PERSISTENT,
        "a MachineConfig with our name has another owner", "rename or delete it")
    WAITING_FOR_RENDER = ("WaitingForRender", Course.TRANSIENT,
        "the MachineConfig is about to be written or rendered",
        "wait some seconds; if it persists, another MachineConfig has our file or unit with other content: remove it")
    RENDER_FAILED = ("RenderFailed", Course.PERSISTENT,
        "the pool can't be rendered, or its rendered MachineConfig is gone",
        "correct the MachineConfig in the message")
    UPDATING = ("Updating", Course.TRANSIENT,
        "the machine-config-operator updates the DPUs, one after the other", "wait some minutes for each DPU")
    POOL_STALLED = ("PoolStalled", Course.PERSISTENT,
        "cordoned or unhealthy DPUs use up the pool's `maxUnavailable`, or a DPU's drain is blocked, so the update "
        "does not finish",
        "uncordon or repair the DPUs in the message, or raise the pool's `maxUnavailable`; for a drain, see "
        "[SystemPodsPlaced](#systempodsplaced)")
    NODE_DEGRADED = ("NodeDegraded", Course.PERSISTENT,
        "the machine-config-daemon can't update a DPU", "`oc describe node` on it, then that daemon's log")
    MACHINES_LEFT_OUT = ("MachinesLeftOut", Course.SLOW,
        "the pool leaves out nodes that its `nodeSelector` matches, because they are in two custom pools or the "
        "control plane",
        "remove the other role's label from the DPU, or correct the other pool's `nodeSelector`")
    OS_IMAGE_NOT_BUILT = ("OSImageNotBuilt", Course.PERSISTENT,
        "the cluster could not build the pool's operating system image",
        "correct the pool's MachineOSConfig; `oc describe machineosbuild` shows the error")
    POOL_PAUSED = ("PoolPaused", Course.PERSISTENT,
        "a person or sriov-network-operator has paused the pool",
        "resume it. If the message announces reboots, first make sure that the DPUs and their hosts can go down")
    REMOVING = ("Removing", Course.PERSISTENT,
        "the resource is being deleted, and the pool still runs our MachineConfig",
        "wait, or [skip the wait](remove.md#skip-the-wait)")

    # OvnKubeReady
    READY = ("Ready", Course.HEALTHY, "every scheduled pod is ready and up to date")
    NOT_CREATED = ("NotCreated", Course.TRANSIENT, "the DaemonSet is about to be written", "wait")
    OUTDATED = ("Outdated", Course.TRANSIENT, "the DaemonSet is about to be changed", "wait")
    STARTING = ("Starting", Course.TRANSIENT, "the first pods are being created", "wait")
    ROLLING_OUT = ("RollingOut", Course.TRANSIENT,
        "the pods are being updated: first one, then as many at a time as the pool's `maxUnavailable`", "wait")
    ROLLOUT_STOPPED = ("RolloutStopped", Course.PERSISTENT,
        "an updated DPU does not serve: its pod is not ready, or its host is not Ready, has stuck pods or lacks the "
        "DPU's lease; the others are not updated",
        "follow the message, and the rollout resumes; or take that DPU out of the pool")
    OVN_KUBE_FAILING = ("OvnKubeFailing", Course.PERSISTENT,
        "`ovnkube` or another container keeps crashing or can't start; the message has its last output",
        "follow the message, then run `oc logs --previous`")
    DPU_AWAY = ("DpuAway", Course.SLOW,
        "a DPU's node is not Ready",
        "wait some minutes if it reboots; otherwise bring it back, or take it out of the pool")
    WAITING_FOR_HOST = ("WaitingForHost", Course.SLOW,
        "the host has no VFs yet, or its `ovnkube-node-dpu-host` has not yet annotated the tenant's node for `ovnkube`",
        "wait if the host is booting; otherwise check that pod, on the node in the message")
    WAITING_FOR_CLUSTER_MANAGER = ("WaitingForClusterManager", Course.SLOW,
        "the tenant's control plane has not given the node a subnet",
        "check the tenant's `ovnkube-control-plane` pods (up to 4.13: `ovnkube-master`)")
    WAITING_FOR_AGENT = ("WaitingForAgent", Course.SLOW,
        "`ovnkube` waits until the DPU's `dpu-agent` is ready",
        "see [HostsConfigured](#hostsconfigured), and `dpu-agent status` there")
    WAITING_FOR_CERTIFICATE = ("WaitingForCertificate", Course.SLOW,
        "`ovnkube` has no valid certificate, and waits until [the operator has obtained one](dpu-credentials.md)",
        "follow the message, which has the tenant's response")
    WAITING_FOR_MAPPING = ("WaitingForMapping", Course.SLOW,
        "the DPU has no tenant node", "see [NodesMapped](#nodesmapped)")
    WAITING_FOR_HAND_OVER = ("WaitingForHandOver", Course.PLANNED,
        "the DPU's host has not been handed over, or was taken back, so the DPU has nothing to serve",
        "[hand the host over](serve-hosts.md) when you want it to use its DPU")
    PODS_REFUSED = ("PodsRefused", Course.SLOW,
        "the namespace lacks [the labels](tenant-accounts.md#steps-in-the-infra-cluster) that admit privileged pods",
        "run the command in the message; OpenShift may do this itself within seconds")
    NO_POD_READY = ("NoPodReady", Course.SLOW,
        "no pod is ready, for no known reason",
        "after some minutes, see events and init containers (`oc describe pod`), then the logs")
    SOME_PODS_NOT_READY = ("SomePodsNotReady", Course.SLOW, "some pods seem to be starting", "as for `NoPodReady`")
    NOT_PLANNED = ("NotPlanned", Course.PERSISTENT,
        "the DaemonSet can't be built; another condition shows why", "see that condition")
    TENANT_OBJECTS_INCOMPLETE = ("TenantObjectsIncomplete", Course.PERSISTENT,
        "something that the pods mount can't be written", "see [TenantObjectsSynced](#tenantobjectssynced)")
    TENANT_SETTINGS_MALFORMED = ("TenantSettingsMalformed", Course.PERSISTENT,
        "the tenant's `ovnkube.conf` or start script is unreadable or too large, or a setting is impossible on a DPU",
        "correct that setting, or let the tenant's network operator rewrite the file")
    MTU_TOO_SMALL = ("MtuTooSmall", Course.PERSISTENT,
        "the tenant has raised its MTU above what some DPUs can carry, so all pods keep their settings",
        "[raise the MTU of those DPUs](change-mtu.md)")
    NODE_KUBECONFIG_UNUSABLE = ("NodeKubeconfigUnusable", Course.PERSISTENT,
        "the pods' kubeconfig (`nodeKubeConfigFile`, otherwise `kubeConfigFile`) is missing or rejected",
        "see [TenantCredentialsValid](#tenantcredentialsvalid)")
    NO_IMAGE = ("NoImage", Course.PERSISTENT,
        "no ovnkube image of the tenant's release is known for the DPUs' architecture",
        "move infra to that release, or set `spec.ovnKubeImage`")
    POOL_NOT_USABLE = ("PoolNotUsable", Course.PERSISTENT,
        "the pool's `nodeSelector` is unknown or can't be used for pods", "correct the pool")
    NO_DATABASE_ADDRESSES = ("NoDatabaseAddresses", Course.PERSISTENT,
        "central OVN: none of the tenant's masters can be read",
        "as for [TenantAccessDenied](#tenantobjectssynced), for nodes")

    # TenantClusterApiServerUnreachable
    REACHABLE = ("Reachable", Course.HEALTHY, "the tenant's API server is reachable, even if it rejects the credential")
    UNREACHABLE = ("Unreachable", Course.PERSISTENT,
        "the tenant's API server is unreachable; the cause is in parentheses",
        "follow the message; check firewall and name resolution between the clusters. The operator ignores "
        "`HTTPS_PROXY`, and uses a proxy only if the kubeconfig has a `proxy-url`")
    NOT_PROBED_YET = ("NotProbedYet", Course.TRANSIENT, "the tenant's API server has not been contacted yet", "wait")
    NO_CREDENTIAL = ("NoCredential", Course.PERSISTENT,
        "without a usable kubeconfig, the tenant's API server is not contacted",
        "see [TenantCredentialsValid](#tenantcredentialsvalid)")

    # TenantObjectsSynced
    SYNCED = ("Synced", Course.HEALTHY, "every copy equals the tenant's object")
    SYNCING = ("Syncing", Course.TRANSIENT,
        "a copy is about to be written", "wait; if it persists, `Degraded` shows why the write fails")
    WRITES_THROTTLED = ("WritesThrottled", Course.SLOW,
        "the tenant's objects change so often that their copies are [written at a limited rate](limits.md#budgets)",
        "if it persists, ask the tenant's administrator what keeps changing them")
    TENANT_NOT_ANSWERING = ("TenantNotAnswering", Course.PERSISTENT,
        "the tenant is unreachable, so the copies may be out of date",
        "see [TenantClusterApiServerUnreachable](#tenantclusterapiserverunreachable)")
    TENANT_NOT_READ = ("TenantNotRead", Course.PERSISTENT,
        "a required tenant object has not been read yet",
        "see [TenantClusterApiServerUnreachable](#tenantclusterapiserverunreachable)")
    NAMESPACE_FORBIDDEN = ("NamespaceForbidden", Course.PERSISTENT,
        "the operator may not read the resource's namespace",
        "[bind ClusterRole `dpu-network-operator-tenant`](tenant-accounts.md#steps-in-the-infra-cluster) there")
    TENANT_ACCESS_DENIED = ("TenantAccessDenied", Course.PERSISTENT,
        "the kubeconfig's account may not read the object in the message",
        "apply the output of `dpu-operator tenant-rbac`, or grant `list` and `watch` on it; `dpu-operator check` "
        "lists all")
    TENANT_RESOURCE_UNSERVED = ("TenantResourceUnserved", Course.PERSISTENT,
        "the tenant's API server does not know a type of OpenShift", "check whether the kubeconfig is the tenant's")
    TENANT_OBJECT_MISSING = ("TenantObjectMissing", Course.PERSISTENT,
        "the tenant lacks an object that the DPUs need",
        "let its network operator create it, or correct `spec.tenantNamespace`")
    TENANT_OBJECT_MALFORMED = ("TenantObjectMalformed", Course.PERSISTENT,
        "a tenant object lacks data that the DPUs need", "let its network operator rewrite it")
    TENANT_NETWORK_MISSING = ("TenantNetworkMissing", Course.PERSISTENT,
        "the tenant has no Network.operator.openshift.io named `cluster`",
        "check whether the kubeconfig is the tenant's")
    OVN_KUBERNETES_NOT_FOUND = ("OVNKubernetesNotFound", Course.PERSISTENT,
        "the tenant has no OVN-Kubernetes in `spec.tenantNamespace`",
        "wait for its installation, or correct the namespace")
    UNSUPPORTED_NETWORK_PLUGIN = ("UnsupportedNetworkPlugin", Course.PERSISTENT,
        "the tenant's network is not OVN-Kubernetes", "move the tenant to it, or delete this OVNKubeConfig")
    UNSUPPORTED_RELEASE = ("UnsupportedRelease", Course.PERSISTENT,
        "DPUs can't join this topology in this release",
        "upgrade the tenant to [a supported release](limits.md#which-tenants-can-work)")
    VERSION_UNREADABLE = ("VersionUnreadable", Course.PERSISTENT,
        "the tenant's DaemonSet `ovnkube-node` names no readable release",
        "check its annotation `release.openshift.io/version`")
    NETWORK_UNREADABLE = ("NetworkUnreadable", Course.PERSISTENT,
        "the tenant's Network has a network that is not a CIDR",
        "correct its `spec.clusterNetwork` and `spec.serviceNetwork`")
    UNSUPPORTED_IP_FAMILY = ("UnsupportedIPFamily", Course.PERSISTENT,
        "the tenant uses IPv6", "use a tenant with IPv4 only")
    UNSUPPORTED_HYBRID_OVERLAY = ("UnsupportedHybridOverlay", Course.PERSISTENT,
        "the tenant uses hybrid overlay", "turn it off there, or use another tenant")
    FEATURE_BREAKS_HOSTS = ("FeatureBreaksHosts", Course.PERSISTENT,
        "the tenant uses a [network feature](features.md) that breaks hosts; changes that would restart ovnkube into "
        "failure are held back",
        "follow the message")
    UNSUPPORTED_NODE_IDENTITY = ("UnsupportedNodeIdentity", Course.PERSISTENT,
        "the tenant uses node identity, and in its release a DPU can't get a certificate for its node's name",
        "upgrade the tenant, or let its administrator switch node identity off (ConfigMap "
        '`openshift-network-operator/network-node-identity`, `enabled: "false"`). Every account that may write to '
        "the tenant's nodes can then write any node's network annotations")

    # TenantCredentialsValid
    VALID = ("Valid", Course.HEALTHY, "the tenant accepts the kubeconfig, which does not expire soon")
    EXPIRES_SOON = ("ExpiresSoon", Course.PERSISTENT,
        "the kubeconfig expires on the date in the message", "[run `add-tenant` again](tokens.md) before then")
    RENEWAL_FAILED = ("RenewalFailed", Course.PERSISTENT,
        "the operator could not [renew a token](tokens.md), which works until the date in the message",
        "follow the message; the operator keeps trying")
    SHUT_OUT_OVERDUE = ("ShutOutOverdue", Course.PERSISTENT,
        "the certificate of a DPU that was [shut out](dpu-credentials.md#shut-a-dpu-out) has expired, but the tenant "
        "still denies its host's renewals", "run `add-tenant` again, without `--shut-out`")
    EXPIRED = ("Expired", Course.PERSISTENT, "the kubeconfig has expired", "[run `add-tenant` again](tokens.md)")
    UNAUTHORIZED = ("Unauthorized", Course.PERSISTENT,
        "the tenant rejects the kubeconfig: its account or token is gone",
        "[run `add-tenant` again](tokens.md), which recreates both")
    SERVER_NOT_TRUSTED = ("ServerNotTrusted", Course.PERSISTENT,
        "the DPUs' kubeconfig does not trust the certificate of the tenant's API server, usually after a "
        "reinstallation",
        "[run `add-tenant` again](tokens.md), which takes the tenant's current CA from your kubeconfig")
    SECRET_NOT_FOUND = ("SecretNotFound", Course.PERSISTENT,
        "the kubeconfig's Secret is not in the namespace", "create it, with the kubeconfig under the key `config`")
    SECRET_FORBIDDEN = ("SecretForbidden", Course.PERSISTENT,
        "the operator may not read the namespace's Secrets",
        "[bind ClusterRole `dpu-network-operator-tenant`](tenant-accounts.md#steps-in-the-infra-cluster) there")
    KUBECONFIG_REFUSED = ("KubeconfigRefused", Course.PERSISTENT,
        "the kubeconfig is broken, is infra's own, or uses a feature that is not allowed for a tenant (`exec`, file "
        "paths, no check of the CA, …)",
        "follow the message; `dpu-operator check` warns you beforehand")
    WRONG_TENANT = ("WrongTenant", Course.PERSISTENT,
        "a kubeconfig is for another cluster than the one in `status.tenantID`; the operator uses nothing of it",
        "put the tenant's kubeconfig back, or [accept a rebuilt tenant](tokens.md#a-rebuilt-tenant)")
    CLUSTER_ADMINISTRATOR = ("ClusterAdministrator", Course.PERSISTENT,
        "the DPUs' kubeconfig works, but is a cluster administrator's: one stolen DPU gives access to the whole tenant",
        "create [two accounts](tenant-accounts.md#permissions-in-the-tenant), and set `spec.nodeKubeConfigFile`")
    MAY_NOT_SERVE_NODES = ("MayNotServeNodes", Course.PERSISTENT,
        "the DPUs' kubeconfig may not write to nodes' status, as ovnkube must without node identity",
        "apply the output of [`dpu-operator tenant-rbac --node-identity off`](tenant-accounts.md)")
    MAY_NOT_IMPERSONATE = ("MayNotImpersonate", Course.PERSISTENT,
        "the DPUs' kubeconfig may not act as the nodes in the message, as node identity requires; usually a host is "
        "new, or `spec.nodeKubeConfigFile` is missing",
        "apply the output of `dpu-operator tenant-rbac` for these nodes; this is noticed within a minute")
    MAY_NOT_REQUEST_CERTIFICATES = ("MayNotRequestCertificates", Course.PERSISTENT,
        "the tenant's nodes may not request certificates",
        "check that the tenant's API server has the authorization mode `Node`, and who removed that permission")
    KUBECONFIG_UNSUITED = ("KubeconfigUnsuited", Course.PERSISTENT,
        "with node identity, ovnkube has its own certificate and can't use the `proxy-url` or `tls-server-name` of "
        "the DPUs' kubeconfig",
        "name one without it in `spec.nodeKubeConfigFile`")
    NOT_VERIFIED = ("NotVerified", Course.PERSISTENT,
        "it is not known whether the tenant accepts the kubeconfig",
        "see [TenantClusterApiServerUnreachable](#tenantclusterapiserverunreachable)")

    # NodesMapped
    MAPPED = ("Mapped", Course.HEALTHY, "every DPU has its own tenant node")
    NOT_MAPPED = ("NotMapped", Course.PERSISTENT,
        "a DPU has no tenant node",
        "annotate its Node with `dpu.openshift.io/tenant-node`, or use [another "
        "way](mapping.md#which-dpu-belongs-to-which-tenant-node)")
    TENANT_NODE_UNKNOWN = ("TenantNodeUnknown", Course.PERSISTENT,
        "a DPU's tenant node does not exist, or its name is not valid",
        "correct the name, or let the host join the tenant")
    TENANT_NODE_NOT_LABELLED = ("TenantNodeNotLabelled", Course.PLANNED,
        "the host lacks its label, so the tenant runs a full `ovnkube-node` there",
        "hand the host over [when its DPU is configured](serve-hosts.md)")
    TENANT_NODE_NEEDED = ("TenantNodeNeeded", Course.PERSISTENT,
        "the host is the last node where the tenant's own pods can run, and they can't on a host of a DPU",
        "add two workers without a DPU")
    TENANT_NODE_LABEL_VALUE = ("TenantNodeLabelValue", Course.PERSISTENT,
        "the host's label has a value, so the tenant's network operator would run nothing there",
        "correct the label, as shown in the message")
    TENANT_NODE_SHARED = ("TenantNodeShared", Course.PERSISTENT,
        "several DPUs are given one tenant node; the one that has it keeps it, but only within one resource",
        "correct the others")
    TENANT_NODE_BOUND = ("TenantNodeBound", Course.PERSISTENT,
        "a DPU claims another host than the one that it has served, or the host of another DPU",
        "correct the mapping, or [confirm it](dpu-credentials.md#give-a-dpu-another-host)")
    BINDINGS_UNREADABLE = ("BindingsUnreadable", Course.PERSISTENT, "the record of each DPU's host is not valid",
        "check who has changed it, and [restore it](dpu-credentials.md#where-the-bindings-are-stored)")
    MAC_ADDRESS_AMBIGUOUS = ("MacAddressAmbiguous", Course.PERSISTENT,
        "several tenant nodes have the MAC addresses of a DPU's host, or several DPUs report them",
        "annotate the DPU's Node with the right tenant node")
    TENANT_NODE_CHANGED = ("TenantNodeChanged", Course.TRANSIENT,
        "a DPU has a new tenant node, but its `ovnkube-node` still serves the old one",
        "wait about a minute; if it persists, see that pod's log")
    TENANT_NODES_UNKNOWN = ("TenantNodesUnknown", Course.PERSISTENT,
        "the tenant's nodes can't be read",
        "as for [TenantAccessDenied](#tenantobjectssynced), or wait for the tenant")
    DPU_LABEL_MISSING = ("DpuLabelMissing", Course.PERSISTENT,
        "a DPU without its label is left to infra's own `ovnkube-node`, because both would own the same bridge",
        "`kubectl label node <DPU> network.operator.openshift.io/dpu=`")
    DPU_LABEL_VALUE = ("DpuLabelValue", Course.PERSISTENT,
        "a node's label for the pool has a value, but the pool selects the empty one",
        "correct the label, as shown in the message; `false` excludes the node on purpose")
    INFRA_OVNKUBE_ON_DPU = ("InfraOvnKubeOnDpu", Course.PERSISTENT,
        "infra's own `ovnkube-node` runs on a DPU, too, and both would own the same bridge",
        "exclude the DPUs from it, as shown in the message, or use [another cluster](without-openshift.md)")
    NODE_VARIABLE_UNKNOWN = ("NodeVariableUnknown", Course.PERSISTENT,
        "`env-overrides` sets a variable that has no meaning on a DPU",
        "remove it, or use [a supported one](mapping.md#variables-of-a-dpu)")
    NODE_VARIABLE_REFUSED = ("NodeVariableRefused", Course.PERSISTENT,
        "`env-overrides` gives a variable an invalid value", "correct it; until then the DPU runs without it")

    # HostsConfigured
    CONFIGURED = ("Configured", Course.HEALTHY, "every agent reports Ready, for this configuration and this boot")
    NOT_REPORTED = ("NotReported", Course.IDLE,
        "some or all agents have not reported",
        "see [MachineConfigApplied](#machineconfigapplied), then `systemctl status dpu-agent.service "
        "dpu-agent-image.service` on the DPU ([without OpenShift](without-openshift.md), its pod)")
    STALE_REPORT = ("StaleReport", Course.TRANSIENT,
        "the last report is about another configuration or boot, or the DPU has been down since",
        "wait for the next; if none comes, check that `dpu-agent.service` runs")
    AGENT_SILENT = ("AgentSilent", Course.PERSISTENT,
        "an agent has not reported for five minutes, or its DPU's clock is wrong by that much",
        "on the DPU, run `systemctl status dpu-agent.service` and `chronyc tracking`")
    PROGRESSING = ("Progressing", Course.TRANSIENT, "an agent is making changes", "wait")
    BLOCKED = ("Blocked", Course.PERSISTENT,
        "a step would be more disruptive than `spec.hostConfig.maxDisruption` allows, or the mode is `ReportOnly`",
        "change that setting, or do the step by hand")
    REBOOT_REQUIRED = ("RebootRequired", Course.PERSISTENT,
        "a step needs a reboot",
        "reboot the DPU when its host can tolerate an outage")
    DEGRADED = ("Degraded", Course.PERSISTENT, "a step has failed on a DPU", "follow the message")

    # VersionAligned
    ALIGNED = ("Aligned", Course.HEALTHY, "tenant and DPUs run the same release of ovnkube")
    VERSION_DIFFERS = ("VersionDiffers", Course.PERSISTENT,
        "the DPUs keep another release, because no image of the tenant's is known for their architecture",
        "move infra to that release, or set `spec.ovnKubeImage`")
    OVERDUE = ("Overdue", Course.PERSISTENT,
        "the DPUs lack an image of the tenant's release, which its control plane already has; this combination is "
        "untested",
        "as for `VersionDiffers`, now")
    FOLLOWING = ("Following", Course.TRANSIENT,
        "the image of the tenant's release is known, but not every DPU runs it yet",
        "wait; `OvnKubeReady` shows the rollout")
    WAITING_FOR_CONTROL_PLANE = ("WaitingForControlPlane", Course.TRANSIENT,
        "the tenant is being downgraded, and its control plane [goes first](upgrade-tenant.md)",
        "wait; if it persists, see the tenant's ClusterOperator `network`")
    ASKING_REGISTRIES = ("AskingRegistries", Course.TRANSIENT,
        "an image of the tenant's release is being looked up", "wait")
    IMAGE_REFUSED = ("ImageRefused", Course.PERSISTENT,
        "the image in `spec.ovnKubeImage` is for another CPU architecture or minor release, so the running one is kept",
        "name another, or none")
    IMAGE_NOT_ALLOWED = ("ImageNotAllowed", Course.PERSISTENT,
        "the tenant names an image outside of [the allowed repositories](ovnkube-image.md#allowed-repositories), and "
        "no other image of its release is known",
        "if you trust that repository, add it to `spec.allowedImageRepositories`")
    TENANT_VERSION_UNKNOWN = ("TenantVersionUnknown", Course.PERSISTENT,
        "the tenant's release has not been read yet",
        "see [TenantClusterApiServerUnreachable](#tenantclusterapiserverunreachable)")
    IMAGE_VERSION_UNKNOWN = ("ImageVersionUnknown", Course.PERSISTENT,
        "the release of the DPUs' image is unknown, or they have none",
        "see `NoImage`; otherwise compare the releases yourself")

    # SystemPodsPlaced
    PLACED = ("Placed", Course.HEALTHY, "both clusters have nodes for their own pods, and none of these is on a DPU")
    TOO_FEW_NODES = ("TooFewNodes", Course.PERSISTENT,
        "apart from DPUs and their hosts, a cluster has fewer than two untainted nodes, or none if its "
        "`infrastructureTopology` is `SingleReplica`",
        "add workers without a DPU, or make the control plane nodes schedulable")
    DPU_TAINT_MISSING = ("DpuTaintMissing", Course.PERSISTENT,
        "the infra cluster's own pods can be scheduled to a DPU, where they get no network",
        "run the command in the message, which evicts nothing")
    PODS_ON_DPUS = ("PodsOnDpus", Course.PERSISTENT,
        "a DPU has a router, or a pod with a pod network, which can't work there",
        "delete it; if it returns, remove its toleration, or exclude the DPUs' label with a node affinity")

    # DrainGateReady
    GATES_CLOSED = ("GatesClosed", Course.HEALTHY, "if a DPU is drained, it waits until its host is empty")
    GATE_MISSING = ("GateMissing", Course.SLOW,
        "a DPU would not wait for its host: its drain gate pod is missing or not ready",
        "follow the message. A DPU that was cordoned before it had that pod gets it when uncordoned")
    NOT_DRAINED = ("NotDrained", Course.PERSISTENT,
        "infra has one control plane node, so the machine-config-operator reboots nodes without draining them",
        "pause the pool before a change, and `kubectl drain` each DPU yourself")

    # HostDrainProceeds
    NO_DRAIN = ("NoDrain", Course.HEALTHY, "no DPU is about to go down, and the operator may drain hosts")
    HOST_DRAINING = ("HostDraining", Course.HEALTHY, "a DPU is about to go down, and its host is being emptied")
    HOST_DRAINED = ("HostDrained", Course.HEALTHY, "a host is empty, and its DPU may go down, or is down")
    HOST_BACK = ("HostBack", Course.HEALTHY, "a DPU serves its host again, and the drain has been undone")
    EVICTION_REFUSED = ("EvictionRefused", Course.SLOW,
        "a pod on the host can't be evicted, usually because of a PodDisruptionBudget",
        "ask its owner to add a replica elsewhere, or move it by hand")
    HOST_NOT_EMPTY = ("HostNotEmpty", Course.PERSISTENT,
        "after fifteen minutes, a pod still runs on the host or is stuck terminating",
        "check why it does not terminate")
    OTHER_HOSTS_AWAY = ("OtherHostsAway", Course.SLOW,
        "`spec.maintenance.maxUnavailable` hosts are already [unavailable](host-service.md#the-budget)",
        "bring those in the message back, or raise that number")
    HOST_WITHOUT_NETWORK = ("HostWithoutNetwork", Course.PERSISTENT,
        "a drained host stays cordoned, because its DPU is gone, or no longer serves it during a deletion",
        "give the host a DPU, or [its own network](hosts.md#the-way-back); the next DPU waits for that")
    HOST_NOT_KNOWN = ("HostNotKnown", Course.PERSISTENT,
        "the tenant does not report the host's state",
        "see [TenantClusterApiServerUnreachable](#tenantclusterapiserverunreachable)")
    DRAIN_NOT_PERMITTED = ("DrainNotPermitted", Course.PERSISTENT,
        "the tenant's kubeconfig may not drain nodes, or evict pods",
        "apply the output of `dpu-operator tenant-rbac --maintenance`, or "
        "[renew the consent](serve-hosts.md#several-resources-in-one-tenant); this is noticed within a minute")

    # HostTaintsApplied
    NO_TAINT = ("NoTaint", Course.HEALTHY, "no host is tainted, and the operator may taint one")
    HOST_TAINTED = ("HostTainted", Course.HEALTHY,
        "a host gets no new pods, because its DPU does not serve it; `dpu-operator explain HOST` shows why")
    HOST_EVICTED = ("HostEvicted", Course.HEALTHY,
        "a host has not been served for `spec.maintenance.evictAfterSeconds`, so its pods are deleted")
    HOST_UNTAINTED = ("HostUntainted", Course.HEALTHY, "a host's taint has been removed")
    TAINT_NOT_PERMITTED = ("TaintNotPermitted", Course.PERSISTENT,
        "the tenant would reject the taint, so a host whose DPU fails would still get pods",
        "[grant the permission](failed-dpus.md#turn-it-on), or "
        "[renew the consent](serve-hosts.md#several-resources-in-one-tenant); this is noticed within a minute")
    TAINT_REFUSED = ("TaintRefused", Course.PERSISTENT,
        "a host's taint has to be added or removed now, but the tenant rejects that", "as for `TaintNotPermitted`")

    # DeletionProtected
    PROTECTION_ENFORCED = ("ProtectionEnforced", Course.HEALTHY,
        "the resource and its namespace can't be deleted while a host is handed over")
    PROTECTION_NOT_ENFORCED = ("ProtectionNotEnforced", Course.PERSISTENT,
        "an admission policy for `spec.deletionProtection` is missing or unreadable, so a deletion may succeed",
        "[install the policies](remove.md#protect-a-tenant-from-deletion)")

    # HostPodsConnected
    CONNECTED = ("Connected", Course.HEALTHY, "no pod has lost its network with a reboot of its host's DPU")
    NETWORK_LOST = ("NetworkLost", Course.PERSISTENT,
        "a DPU has rebooted under its host's pods, which have no network until they are recreated",
        "run the command in the message, or let the operator [do it](reboot-dpus.md#after-a-reboot-without-a-drain)")
    NO_VIRTUAL_FUNCTION = ("NoVirtualFunction", Course.PERSISTENT,
        "pods on a host request no virtual function, without which they get no network there",
        "taint the host, or [make them request one](workloads.md)")
    PODS_STUCK = ("PodsStuck", Course.PERSISTENT,
        "a DPU looks ready, but pods of several workloads on its host have waited two minutes for it",
        "delete the finished pods that the message names; otherwise see ovnkube's log on the DPU, and restart it")
    WORKLOAD_STUCK = ("WorkloadStuck", Course.PERSISTENT,
        "pods have waited two minutes for their DPU, but one workload or network may be at fault",
        "delete the finished pods that the message names; otherwise see the pod's Events and ovnkube's log on the DPU")
    FINISHED_PODS = ("FinishedPods", Course.PERSISTENT,
        "finished pods still hold virtual functions, which can block new pods on their host",
        "run the command in the message, or let the operator [do it](workloads.md#a-host-that-reboots-without-a-drain)")
    TOO_MANY_STARTING_PODS = ("TooManyStartingPods", Course.PERSISTENT,
        "the tenant's pods without an address are too many or too large to list, so stuck ones may go unnoticed",
        "find them with the command in the message, and delete those that will never start")
    RECREATING_PODS = ("RecreatingPods", Course.TRANSIENT, "the operator evicts these pods, host by host", "wait")
    WAITING_FOR_DPU = ("WaitingForDpu", Course.TRANSIENT,
        "pods have lost their network, and are recreated once the DPU serves its host",
        "wait; if it persists, see [OvnKubeReady](#ovnkubeready)")

    # HostsRolledOut
    HOSTS_MOVED = ("HostsMoved", Course.HEALTHY, "every host of `spec.hosts` has been handed over or taken back")
    HANDING_OVER = ("HandingOver", Course.TRANSIENT,
        "hosts are being handed over; the message has what the first one waits for", "wait")
    TAKING_BACK = ("TakingBack", Course.TRANSIENT, "hosts are being taken back", "wait")
    HOSTS_PAUSED = ("HostsPaused", Course.PLANNED,
        "`spec.hosts.paused` is set; `status.hosts.pending` lists what would move", "remove it to start")
    NO_HOST_SELECTED = ("NoHostSelected", Course.PLANNED,
        "`spec.hosts` selects no node of the tenant", "label the hosts, or correct the selector")
    HOST_AWAITS_DPU = ("HostAwaitsDpu", Course.PLANNED,
        "a selected host does not exist yet, or has no DPU that is mapped and ready; other hosts do not wait for it",
        "[add the host](add-host.md), or remove it from `spec.hosts`")
    HOST_NOT_FOUND = ("HostNotFound", Course.PLANNED,
        "for a single host: a name in `spec.hosts` is not a node of the tenant", "correct it, or let the host join")
    HOST_BLOCKED = ("HostBlocked", Course.PERSISTENT,
        "for a single host: its hand-over or take-back has begun, and waits for you", "follow the message")
    NOT_SELECTED = ("NotSelected", Course.PLANNED,
        "only in commands: `spec.hosts` does not select a host", "add it to `spec.hosts.names` to hand it over")
    MOVED_BY_COMMAND = ("MovedByCommand", Course.PLANNED,
        "a command or another OVNKubeConfig is moving a host, or has taken it back, so the operator leaves it alone",
        "follow the message")
    HOST_CORDONED = ("HostCordoned", Course.PLANNED,
        "an administrator or another controller has cordoned a host; other hosts do not wait for it",
        "uncordon it when that work is finished")
    HOSTS_INVALID = ("HostsInvalid", Course.PERSISTENT,
        "a label in `spec.hosts` cannot work as written, so no hand-over starts", "correct it as the message says")
    HOSTS_DRIFTED = ("HostsDrifted", Course.PERSISTENT,
        "a setting that served hosts need has changed in the tenant, and the operator may not write it",
        "follow the message before the hosts reboot")
    FIELD_LEFT_OVER = ("FieldLeftOver", Course.PERSISTENT,
        "`add-tenant` has set a field that the file in Git lacks; if it is in `spec.hosts`, no host starts",
        "add it to the file, or run `add-tenant` with that file")
    HOST_WARNING = ("HostWarning", Course.PERSISTENT,
        "only in Events: a check has a warning, which stops no host", "read it in `status.hosts.checks`")
    HOST_CHECK_FAILED = ("HostCheckFailed", Course.PERSISTENT,
        "the remaining hosts fail a [check](host-checks.md#checks), or a permission is missing",
        "fix the cause; the operator checks again within two minutes")
    HOST_MOVE_FAILED = ("HostMoveFailed", Course.PERSISTENT,
        "a host has failed during its hand-over or take-back; after a failed hand-over, no further one starts",
        "fix the cause; after a failed verification, also increase `spec.hosts.attempt`")
    HOSTS_UNKNOWN = ("HostsUnknown", Course.TRANSIENT,
        "the tenant's Nodes can't be read, so no host moves",
        "wait; if it persists, see [TenantClusterApiServerUnreachable](#tenantclusterapiserverunreachable)")

    # Available, Progressing, Degraded
    AS_EXPECTED = ("AsExpected", Course.HEALTHY, "everything is healthy")
    SETTLED = ("Settled", Course.HEALTHY, "nothing is changing")
    HOST_WITHOUT_DPU = ("HostWithoutDpu", Course.PERSISTENT,
        "a tenant node leaves its network to a DPU, but no DPU of the pool is mapped to it",
        "add or map its DPU, or [give the host its own network](hosts.md#the-way-back)")
    HAND_OVER_INCOMPLETE = ("HandOverIncomplete", Course.SLOW,
        "a host is half way through its hand-over or take-back",
        "unless the command is still running, run it again. `Degraded` follows when the host has been NotReady for 30 "
        "minutes")
    VERIFICATION_FAILED = ("VerificationFailed", Course.PERSISTENT,
        "a host failed the test with real traffic at the end of its hand-over, and was left cordoned",
        "fix the cause that `dpu-operator verify` shows and repeat the hand-over, or take the host back")
    HOST_NOT_READY = ("HostNotReady", Course.SLOW,
        "a host is not Ready in the tenant", "check its DPU with `dpu-operator explain`, then the host's kubelet")
    HOST_OVNKUBE_NOT_READY = ("HostOvnKubeNotReady", Course.SLOW,
        "a host's own pod of `ovnkube-node-dpu-host` is not ready, so no new pod there gets a network",
        "see that pod and its log in the tenant")
    LEASE_ENDED = ("LeaseEnded", Course.PERSISTENT,
        "the DPU does not renew its Lease in the tenant, so new pods on its host get no network",
        "see the log of `ovnkube` on the DPU, unless the message names its clock or "
        "[an update](upgrade-tenant.md#the-first-release-with-leases)")
    DPU_CANNOT_REACH_TENANT = ("DpuCannotReachTenant", Course.PERSISTENT,
        "a DPU's pod is ready, but its agent can't reach the tenant's API server, so new pods on its host get no "
        "network",
        "check name resolution, routes and firewalls between the DPU and that server, and the DPU's clock")
    WRITE_FAILED = ("WriteFailed", Course.PERSISTENT,
        "infra's API server rejected a write; the operator retries",
        "follow the message: the cause is a webhook, a quota, a missing permission, or a new object with another owner")

    # Reasons outside the conditions: for single DPUs, and for OLM's OperatorCondition
    OVN_KUBE_NOT_READY = ("OvnKubeNotReady", Course.PERSISTENT,
        "the DPU's `ovnkube-node` fails or has not been ready for ten minutes, or its host is not served after a "
        "change",
        "see [OvnKubeReady](#ovnkubeready)")
    NO_POD = ("NoPod", Course.SLOW, "the DPU has no `ovnkube-node` pod", "see [OvnKubeReady](#ovnkubeready)")
    EVIDENCE_MISSING = ("EvidenceMissing", Course.PERSISTENT,
        "no fault is known, but [a fact that proves health](health.md) is missing or could not "
        "be read",
        "check the object that the message names, and the permissions to read it")
    NO_OPERATOR = ("NoOperator", Course.PERSISTENT,
        "no operator is running in infra, so changes are not applied",
        "[install one](install.md), or check why its pod does not run")
    TENANT_NODE_DOUBTFUL = ("TenantNodeDoubtful", Course.PERSISTENT,
        "annotation, `env-overrides` and MAC address name different tenant nodes for the DPU",
        "correct the one in the message")
    ROLLOUT_UNDER_WAY = ("RolloutUnderWay", Course.TRANSIENT,
        "DPUs are being updated, and a new version of the operator may update them again", "wait")
    NO_ROLLOUT = ("NoRollout", Course.HEALTHY, "no DPU is being updated")
    # fmt: on


_BY_NAME = {str(reason): reason for reason in Reason}


def known_reason(word: str) -> Reason:
    """Parse a reason from a status. One that only another operator release knows becomes NOT_OBSERVED_YET."""
    return _BY_NAME.get(word, Reason.NOT_OBSERVED_YET)

"""Observes both clusters for one OVNKubeConfig, and provides the input of its plan.

The watches in the resource's namespace run from its creation until `close`. Those in the tenant come and go with its
kubeconfig. Two rules explain most of this module: a tenant that can't be read keeps its last known objects, so that a
plan deletes nothing, and objects of two different clusters are never mixed.

| state | `tenant` | `tenant_cluster()` returns | ends when |
| --- | --- | --- | --- |
| no kubeconfig yet | None | nothing seen | the Secret has a usable one → starting |
| starting | set | `_before`; once the cluster is identified, what has been listed too | all is listed → watching |
| watching | set | the watches' objects, also while the server is down | see below |
| kubeconfig rejected | None | `_before`, with the reason | the Secret has a usable one → starting |
| over budget | set | nothing seen, with `_violation` | the next `refresh` → suspended |
| suspended | None | the same | `SUSPENSION` has passed, or the kubeconfig changes → starting |
| stopped | None | `_before` | the loop runs again, for a deletion that drains hosts → starting |

While `tenant` is set, a new kubeconfig or `spec.tenantNamespace` leads to starting, an unusable kubeconfig to rejected,
too much data to over budget, and `close_tenant` to stopped. `_before` is the last snapshot of the closed watches. It is
not used if the new ones turn out to read another cluster or namespace.

Callbacks only record what has happened and wake the reconcile loop. Closing watches must be awaited, so it is left to
`refresh`, which only that loop calls. No lock is needed, and the tenant is never replaced between a snapshot and the
writes that are planned from it. The one exception closes nothing: `_secret_changed` starts the very first watches.

Each reconcile calls, in this order:

1. `refresh`, which makes the transitions above.
2. `wait_for_responses`, so that a restart does not report what it has not read yet.
3. `infra_cluster` and `tenant_cluster`, for the plan.
4. `want`. The plan decides what else is observed: it knows the tenant's topology, the hosts that are being drained, and
   the images to look up. The loop waits for those responses too, and plans again.
5. `want_to_report`, after the writes, for what only the status needs.
"""

import asyncio
import dataclasses
import datetime as dt
import functools
from collections.abc import Callable, Iterable, Mapping
from typing import Protocol

from dpu_operator.kube.client import Cluster, Unreachable
from dpu_operator.kube.kubeconfig.vetting import Access
from dpu_operator.model.clusters import (
    UNSEEN_TENANT,
    Credential,
    DpuPermissions,
    DrainPermissions,
    InfraCluster,
    LinkState,
    Seen,
    TaintPermission,
    TenantCluster,
    TenantKey,
    TenantLink,
    Visibility,
)
from dpu_operator.model.dry_runs import DryRuns, HostWrite, Rejections
from dpu_operator.model.fields import full_name, text_at
from dpu_operator.model.kinds import NODE, POD, SECRET, Kind, Obj
from dpu_operator.model.objects import Ref
from dpu_operator.model.planned import HostWork, Patch, TenantPlan
from dpu_operator.model.spec import ResourceSpec
from dpu_operator.observe import clusters, credentials, once
from dpu_operator.observe.scope import GATE_KINDS, GATE_SELECTOR, OPERAND_SELECTOR, WRITTEN_KINDS, operand_pod
from dpu_operator.observe.watches import dpu_cluster, dpu_permissions, drain_permissions, dry_runs
from dpu_operator.observe.watches.group import WatchGroup
from dpu_operator.observe.watches.host_claims import Claimant, HostClaims
from dpu_operator.observe.watches.infra import InfraWatches
from dpu_operator.observe.watches.object_store import ObjectStore, Stores
from dpu_operator.observe.watches.permission_check import PermissionCheck
from dpu_operator.observe.watches.starting_pods import StartingPods
from dpu_operator.observe.watches.tenant import TenantWatches
from dpu_operator.plan.cluster_identity import cluster_id, is_expected, recorded_id, tenant_id
from dpu_operator.plan.conditions import drain_gate_ready, host_drain_proceeds, host_taints_applied
from dpu_operator.registry.resolver import Resolver

SYNC_TIMEOUT = 15.0
"""Seconds to wait for initial responses before planning without them, so that a restart does not report Unknown.

The timer restarts with each list in infra, because many tenants need hundreds. It does not apply to a tenant that is
known to be down.
"""

SUSPENSION = 60.0
"""Seconds for which a tenant is not read after it has exceeded its budget, unless its kubeconfig changes."""


class WatchContext(Protocol):
    """The state that the controller shares with the reconcilers of all resources."""

    cluster: Cluster
    infra: InfraWatches
    configs: dict[str, Obj]
    specs: dict[str, ResourceSpec]
    images: Mapping[str, str]
    delivery: Kind
    registries: Resolver
    claims: HostClaims
    clock: Callable[[], dt.datetime]

    def tenant_client(
        self, access: Access, on_over_budget: Callable[[str], None] = ..., *, manager: str = ...
    ) -> Cluster:
        """Return a new client for a tenant's API server, with its own budget for reads and memory."""


class ResourceWatches:
    """All watches of one resource. The module's docstring has their states.

    Args:
        controller: the state shared with the other resources.
        uid: the OVNKubeConfig's UID.
        on_infra: called when another actor changes something in the resource's namespace, with the kind, and the object
            if exactly one changed.
        on_tenant: called with the changed key (None for Nodes, the link or permissions), and the object if exactly one
            changed.

    """

    def __init__(
        self,
        controller: WatchContext,
        uid: str,
        *,
        on_infra: Callable[[Kind, Obj | None], None],
        on_tenant: Callable[[TenantKey | None, Obj | None], None],
    ) -> None:
        self._controller = controller
        self._uid = uid
        self._on_tenant = on_tenant
        self._on_infra = on_infra
        self.namespace = WatchGroup(controller.cluster, controller.infra.link)
        """The resource's namespace: all kinds that we write, and the pods of our DaemonSet."""
        self._pods = self._watch_namespace(WRITTEN_KINDS, OPERAND_SELECTOR)
        self._gate_pods: ObjectStore | None = None
        self._watch_gates()
        self.tenant: TenantWatches | None = None
        notify = self._status_input_changed
        self._pod_permissions = PermissionCheck(
            DpuPermissions(), on_change=notify, check=dpu_permissions.read, interval=dpu_permissions.CHECK_INTERVAL
        )
        self._drain_permissions: PermissionCheck[frozenset[str], DrainPermissions] = PermissionCheck(
            DrainPermissions(), on_change=notify, check=lambda access, _: drain_permissions.read(self._client(access))
        )
        rotation = dry_runs.HostRotation(self.tenant_node)
        self._dry_runs: PermissionCheck[DryRuns, Rejections] = PermissionCheck(
            Rejections(),
            on_change=notify,
            check=lambda access, wanted: rotation.try_next(self._client(access), wanted),
            interval=dry_runs.INTERVAL,
        )
        self._dpu_cluster = PermissionCheck(
            dpu_cluster.Comparison(), on_change=functools.partial(on_tenant, None, None), check=dpu_cluster.compare
        )
        self._last_access: Access | None = None
        self._credential = Credential()
        self._readings: dict[str, tuple[Seen, credentials.Reading]] = {}
        self._since = self._tenant_since = self._time()
        self._before = UNSEEN_TENANT
        """The last snapshot of the previous watches."""
        self._violation = ""
        """How the current watches exceeded the tenant's budget. Cleared when `refresh` has closed them."""
        self._suspended_until = 0.0
        self.suspended_for = 0.0
        """The seconds that remained of a suspension at the last `refresh`. Another `refresh` must follow then."""
        self._starting_pods = StartingPods(functools.partial(on_tenant, None, None))

    def _watch_namespace(self, kinds: Iterable[Kind], pods: str) -> ObjectStore:
        """Watch these kinds, and the pods that match the selector. Return the pods' store."""
        space = self.config["metadata"]["namespace"]
        # Secrets first: the tenant is the slowest to read, and can't be contacted without its kubeconfig.
        for kind in sorted(kinds, key=lambda kind: kind != SECRET):
            on_change = self._secret_changed if kind == SECRET else functools.partial(self._on_infra, kind)
            self.namespace.add(Ref(kind, space, ""), on_change=on_change)
        changed = functools.partial(self._on_infra, POD)
        return self.namespace.add(Ref(POD, space, ""), labels=pods, keep=operand_pod, on_change=changed)

    def _watch_gates(self) -> None:
        """Watch the drain gate pods if there may be any. Starting early puts this list ahead of other tenants'."""
        if _drains_hosts(self.config):
            self._gate_pods = self._watch_namespace(GATE_KINDS, GATE_SELECTOR)

    def _secret_changed(self, secret: Obj | None) -> None:
        """Start watching the tenant as soon as there is a kubeconfig. Reads need not wait for the finalizer."""
        if self._last_access is None and not self.deleting:
            self._start_tenant(self._read(self._spec.kube_config_file).access)
        self._on_infra(SECRET, secret)

    def _status_input_changed(self) -> None:
        """Trigger a plan only when the last response that the status needs has arrived."""
        if not self.wait_for_responses(to_report=True):
            self._on_tenant(None, None)

    @property
    def config(self) -> Obj:
        """The OVNKubeConfig as the API server has it."""
        return self._controller.configs[self._uid]

    @property
    def _spec(self) -> ResourceSpec:
        return self._controller.specs[self._uid]

    @property
    def owner(self) -> str:
        return full_name(self.config)

    @property
    def deleting(self) -> bool:
        return bool(self.config["metadata"].get("deletionTimestamp"))

    @staticmethod
    def _time() -> float:
        return asyncio.get_running_loop().time()

    async def refresh(self) -> None:
        """Restart the tenant's watches if its kubeconfig has changed. If it is rejected, keep the last known state."""
        reading = self._read(self._spec.kube_config_file)
        if reading.credential.seen is Visibility.UNSEEN:
            return
        self._credential = reading.credential
        if self._violation:
            await self._suspend()
        self.suspended_for = max(0.0, self._suspended_until - self._time())
        if self.suspended_for and _same(reading.access, self._last_access):
            return
        tenant = self.tenant
        same_namespace = tenant is not None and tenant.namespace == self._tenant_namespace
        if tenant and _same(reading.access, tenant.access) and same_namespace:
            if tenant.settled:
                self._before = dataclasses.replace(self._before, nodes=())  # superseded, and large
                self._compare_with_tenant(self._node_reading().access)  # a plan without the result would be wasted
            return
        if tenant:
            # Objects from a different tenant namespace must not be carried over.
            self._before = self.tenant_cluster() if same_namespace else UNSEEN_TENANT
            self.tenant = None
            self._drain_permissions.want(None, None)  # these two use its client
            self._dry_runs.want(None, None)
            await tenant.close()
        self._start_tenant(reading.access)

    def _over_budget(self, violation: str) -> None:
        self._violation = violation
        self._on_tenant(None, None)

    async def _suspend(self) -> None:
        """Close the tenant's watches and free its objects. Without them, a plan keeps everything as it is."""
        await self.close_tenant()
        self._before = _suspended(self._violation)
        self._violation = ""
        self._suspended_until = self._time() + SUSPENSION

    @property
    def _tenant_namespace(self) -> str:
        return self._spec.tenant_namespace

    def _start_tenant(self, access: Access | None) -> None:
        if access:
            self._last_access = access
            self._suspended_until = 0.0
            self.suspended_for = 0.0
            client = self._controller.tenant_client(access, self._over_budget)
            self.tenant = TenantWatches(access, client, namespace=self._tenant_namespace, on_change=self._on_tenant)
            self._tenant_since = self._time()

    async def want(self, plan: TenantPlan) -> bool:
        """Start observing what else this plan needs. Return whether new data was read, which calls for another plan."""
        self._controller.registries.need(self._uid, plan.lookups_needed)
        if plan.claim is not None:
            identity = plan.facts.get("tenantID") or recorded_id(self.config) or plan.facts.get("tenantServer", "")
            self._controller.claims.update(self._uid, Claimant(self.owner, identity, plan.claim))
        else:
            self.withdraw_claim()
        tenant = self.tenant
        if tenant is None:
            return False
        tenant.want(plan.tenant_keys)
        if plan.wants_card_macs:
            tenant.want_card_macs()
        work = plan.host_work or HostWork()
        tenant.drains.want(work.hosts, work.rebooted)
        return await tenant.leases.refresh(plan.wanted_leases)

    def withdraw_claim(self) -> None:
        """Let the tenant's other resources count this one's hosts as unavailable."""
        self._controller.claims.update(self._uid, None)

    def want_to_report(self, plan: TenantPlan, forbidden: frozenset[str]) -> None:
        """Start observing what only the status needs. This is called after the plan's writes, so as not to delay them.

        Args:
            plan: the latest plan.
            forbidden: the drain steps that got a 403. No event signals a revoked permission, so a change in this set
                triggers a new permission check.

        """
        self._pod_permissions.want(self._node_reading().access, plan.required_permissions)
        if plan.host_work is not None and plan.host_work.needs_permissions and self.tenant is not None:
            self._drain_permissions.want(self.tenant.access, forbidden | self.tenant.drains.refused)
        else:
            self._drain_permissions.want(None, None)
        nothing_to_test = plan.dry_runs is not None and not plan.dry_runs.hosts
        if self.tenant is None or nothing_to_test:
            self._dry_runs.want(None, None)
        else:
            self._dry_runs.want(self.tenant.access, plan.dry_runs)
        if self.tenant is not None:
            self.tenant.watch_account()
            if plan.wants_host_ovnkube_pods:
                self.tenant.want_host_ovnkube_pods()
            if plan.polls_leases:
                self.tenant.leases.start()
        reachable = self.tenant.access if self.tenant and self.tenant.link.state is LinkState.UP else None
        self._starting_pods.want(reachable if plan.has_hosts else None, plan.suspected_hosts, plan.stuck_hosts)

    @property
    def _infra_settled(self) -> bool:
        return self._controller.infra.settled and self.namespace.settled

    def wait_for_responses(self, *, to_report: bool = False) -> float:
        """Return how many more seconds to wait for initial responses, or 0.

        Args:
            to_report: also wait for responses that affect only the status.

        """
        now = self._time()
        listed = self._controller.infra.link.listed
        if not self._infra_settled:
            return max(0.0, SYNC_TIMEOUT - (now - max(self._since, listed)))
        tenant = self.tenant
        if tenant is None or tenant.link.state in (LinkState.DOWN, LinkState.REFUSED):
            return 0.0
        if not (tenant.settled and self._controller.registries.settled(self._uid)):
            return max(0.0, SYNC_TIMEOUT - (now - max(self._tenant_since, listed)))
        if not self._dpu_cluster.settled:
            return max(0.0, SYNC_TIMEOUT - (now - self._dpu_cluster.requested_at))
        checks = (self._pod_permissions, self._drain_permissions, self._dry_runs, tenant.drains, tenant.leases)
        pending = [each.requested_at for each in checks if not each.settled]
        if to_report and pending:
            return max(0.0, SYNC_TIMEOUT - (now - max(pending)))
        return 0.0

    @property
    def verified_client(self) -> Cluster | None:
        """The client for the tenant, or None unless its kubeconfig is known to point to the resource's tenant."""
        found = cluster_id(self.tenant_object(TenantKey.CLUSTER_VERSION))
        return self.tenant.client if self.tenant and is_expected(self.config, found) else None

    def _client(self, access: Access) -> Cluster:
        """Return the watches' client for a check of this kubeconfig. Another one would need a TLS handshake."""
        if self.tenant is None or not _same(self.tenant.access, access):
            raise Unreachable("the kubeconfig is no longer in use")
        return self.tenant.client

    def dpus_access(self) -> Access | None:
        """Return the DPUs' account at the operator's address of the tenant. Theirs may be unreachable from here."""
        client = self.verified_client
        own = self._node_reading().access
        if client is None or own is None:
            return None
        return dataclasses.replace(
            client.access, token=own.token, client_cert_pem=own.client_cert_pem, client_key_pem=own.client_key_pem
        )

    def tenant_object(self, key: TenantKey) -> Obj | None:
        """Return a tenant object, if it has been read with the current credential."""
        return self.tenant.object(key) if self.tenant else None

    def tenant_node(self, name: str) -> Obj | None:
        return self.tenant.nodes.get(name).object if self.tenant else None

    @property
    def rejections(self) -> Rejections:
        """The result of the latest dry runs on the resource's hosts."""
        return self._dry_runs.of(self.tenant.access if self.tenant else None)

    def tenant_cluster(self) -> TenantCluster:
        """Return a snapshot of the tenant. Anything not read yet is filled in from the previous watches."""
        before = _suspended(self._violation) if self._violation else self._before
        if self.tenant is None or self._violation:
            return dataclasses.replace(
                before,
                credential=self._credential,
                leases=UNSEEN_TENANT.leases,
                link=before.link if self._credential.usable else UNSEEN_TENANT.link,
            )
        now = self.tenant.cluster(self._credential)
        # A new kubeconfig may point to another cluster, so the objects of both must not be mixed.
        if now.seen(TenantKey.CLUSTER_VERSION).visibility is Visibility.UNSEEN and tenant_id(before):
            return dataclasses.replace(before, credential=self._credential, link=now.link, leases=now.leases)
        if tenant_id(now) != tenant_id(before):
            before = UNSEEN_TENANT
        older = {k: seen for k, seen in before.objects.items() if now.seen(k).visibility is Visibility.UNSEEN}
        nodes = before if now.nodes_visibility is Visibility.UNSEEN else now
        reviewed = self._drain_permissions.of(self.tenant.access)
        return dataclasses.replace(
            now,
            objects={**now.objects, **older},
            nodes=nodes.nodes,
            nodes_visibility=nodes.nodes_visibility,
            card_macs=now.card_macs or before.card_macs,
            networks=now.networks if self.tenant.attachments.settled else before.networks,
            drain_permissions=dataclasses.replace(reviewed, refusal=self.rejections.of(HostWrite.CORDON)),
            taint_permission=TaintPermission(self.rejections.of(HostWrite.TAINT)),
            starting_pods=self._starting_pods.overdue,
            stuck_pods=self._starting_pods.stuck,
            pod_list_gap=self._starting_pods.gap,
            finished_pods=self._starting_pods.finished,
        )

    async def infra_cluster(self, *, list_gates: bool = False) -> InfraCluster:
        """Return a snapshot of the parts of the infra cluster that concern this resource.

        Args:
            list_gates: read the drain gates from the API server, because a watch can be several seconds behind.

        """
        controller = self._controller
        config = self.config
        self._watch_gates()
        machine_configs = await controller.infra.machine_configs(self._spec.pool_name)
        gates = await self._list_gates() if list_gates else {}
        source = controller.infra.found() | self.namespace.found() | machine_configs | gates
        others = tuple(other for uid, other in controller.configs.items() if uid != self._uid)
        infra = clusters.infra_cluster(
            source, config, others=others, delivery=controller.delivery, now=controller.clock()
        )
        reading = self._node_reading()
        comparison = self._compare_with_tenant(reading.access)
        return dataclasses.replace(
            infra,
            node_credential=comparison.applied_to(reading.credential, infra.spec.dpus_secret),
            node_credential_unverified=not comparison.done,
            siblings=controller.claims.of_siblings(self._uid),
            dpu_permissions=self._pod_permissions.of(reading.access),
            lookups=controller.registries.results(),
            queries_registries=True,
            images=controller.images,
        )

    def _compare_with_tenant(self, of_dpus: Access | None) -> dpu_cluster.Comparison:
        """Return whether the DPUs' kubeconfig is for the resource's tenant, and start a check if that takes one."""
        if of_dpus is None or self.tenant is None or self.verified_client is None:
            return self._dpu_cluster.of(of_dpus)
        if dpu_cluster.has_same_endpoint(of_dpus, self.tenant.access):
            self._dpu_cluster.want(None, None)
            return dpu_cluster.Comparison(done=True)
        found = cluster_id(self.tenant_object(TenantKey.CLUSTER_VERSION))
        self._dpu_cluster.want(of_dpus, (self.tenant.client, found))
        return self._dpu_cluster.of(of_dpus)

    async def _list_gates(self) -> dict[Ref, clusters.Listing]:
        """List the drain gates' controllers, then their pods. A denied list is omitted, so that its watch is used."""
        cluster = self._controller.cluster
        space = self.config["metadata"]["namespace"]
        found = {ref: await once.listed(cluster, ref) for ref in (Ref(kind, space, "") for kind in GATE_KINDS)}
        found[Ref(POD, space, GATE_SELECTOR)] = await once.listed(cluster, Ref(POD, space, ""), labels=GATE_SELECTOR)
        return {ref: listing for ref, listing in found.items() if listing.visibility is Visibility.PRESENT}

    @property
    def stores(self) -> Stores:
        """The current stores of the resource's nodes and pods."""
        return Stores(
            self._controller.infra.nodes, self._pods, self._gate_pods, self.tenant.nodes if self.tenant else None
        )

    def _read(self, name: str) -> credentials.Reading:
        """Return the vetted kubeconfig in a Secret. It is cached, because vetting takes 2 ms."""
        space = self.config["metadata"]["namespace"]
        secret = self.namespace.get(Ref(SECRET, space, name))
        known = self._readings.get(name)
        if known is None or known[0].object is not secret.object or known[0].visibility is not secret.visibility:
            known = self._readings[name] = (secret, credentials.read(secret, name=name, namespace=space))
        return known[1]

    def _node_reading(self) -> credentials.Reading:
        """Return the pods' kubeconfig, which defaults to the operator's."""
        name = self._spec.node_kube_config_file
        if name:
            return self._read(name)
        return credentials.Reading(self._credential, self.tenant.access if self.tenant else None)

    def wrote(self, step: Patch, obj: Obj | None) -> None:
        """Record the result of a patch to a host or DPU, so that the next plan sees it."""
        if not step.in_tenant and step.ref.kind == NODE:
            self._controller.infra.nodes.wrote(step.ref, obj)
        elif not step.in_tenant:
            self.namespace.wrote(step.ref, obj)
        elif self.tenant is not None:
            self.tenant.nodes.wrote(step.ref, obj)

    def tenant_access(self, infra: InfraCluster) -> Access | None:
        """Return access for restoring hosts, or None if none can be drained or tainted, or the kubeconfig is unusable.

        Deleting the namespace also deletes the kubeconfig, so the last known one is then used to restore the hosts.
        """
        if not (_drains_hosts(self.config) or host_taints_applied.is_used(self.config)):
            return None
        terminating = text_at(infra.namespace_object.object, "metadata", "deletionTimestamp")
        last = self._last_access if terminating else None
        return self._read(self._spec.kube_config_file).access or last

    async def close_tenant(self) -> None:
        """Stop the tenant's watches and checks. The last known state is kept until `refresh` restarts them."""
        checks = (self._pod_permissions, self._drain_permissions, self._dry_runs, self._dpu_cluster)
        await asyncio.gather(*(check.close() for check in checks), self._starting_pods.close())
        for check in checks:
            check.want(None, None)
        if (tenant := self.tenant) is not None:
            self._before = self.tenant_cluster()
            self.tenant = None
            await tenant.close()

    async def close(self) -> None:
        await self.close_tenant()
        await self.namespace.close()


def _same(one: Access | None, other: Access | None) -> bool:
    return one is not None and other is not None and one.fingerprint == other.fingerprint


def _suspended(violation: str) -> TenantCluster:
    return dataclasses.replace(UNSEEN_TENANT, link=TenantLink(LinkState.SUSPENDED, violation))


def _drains_hosts(config: Obj) -> bool:
    """Return whether draining is enabled, or was enabled and may have left gate pods or cordoned hosts behind."""
    types = {condition["type"] for condition in config.get("status", {}).get("conditions", [])}
    return ResourceSpec.of(config).maintenance.drain_hosts or not types.isdisjoint(
        {drain_gate_ready.TYPE, host_drain_proceeds.TYPE}
    )

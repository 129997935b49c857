"""Watches a tenant cluster, with one watch for each named object that is needed."""

import asyncio
import dataclasses
import functools
from collections.abc import Callable

from dpu_operator.kube.client import Cluster
from dpu_operator.kube.kubeconfig.vetting import Access
from dpu_operator.kube.link import LinkGate
from dpu_operator.model.clusters import Credential, OvnNetwork, TenantCluster, TenantKey, TenantLink, Visibility
from dpu_operator.model.kinds import NETWORK_ATTACHMENT, NODE, POD, SRIOV_NODE_STATE, Obj
from dpu_operator.model.objects import SRIOV_NAMESPACE, Ref
from dpu_operator.observe import clusters, networks
from dpu_operator.observe.bluefield_cards import card_macs, card_state
from dpu_operator.observe.clusters import Listing
from dpu_operator.observe.leases import unless_disabled
from dpu_operator.observe.scope import HOST_OVNKUBE_SELECTOR, OPTIONAL, REQUIRED, host_ovnkube_pod, tenant_node
from dpu_operator.observe.watches.account import OwnAccount
from dpu_operator.observe.watches.drained_hosts import DrainWatches
from dpu_operator.observe.watches.group import WatchGroup
from dpu_operator.observe.watches.leases import LeasePoller
from dpu_operator.plan.compose import OPTIONAL_OBJECTS
from dpu_operator.plan.tenant.topology import Topology

ACCOUNT_WATCH = TenantKey.OVNKUBE_CONFIG
"""The watch that is restarted to find out whether the operator's account has been revoked."""
_CARDS = Ref(SRIOV_NODE_STATE, SRIOV_NAMESPACE, "")


class TenantWatches:
    """All watches that use one tenant credential. They are replaced when the credential changes.

    Args:
        access: the vetted kubeconfig.
        client: a client for that kubeconfig. It is closed with the watches.
        namespace: the tenant's OVN-Kubernetes namespace.
        on_change: called with the changed key (None for Nodes or the link), and the object if exactly one changed.

    """

    def __init__(
        self,
        access: Access,
        client: Cluster,
        *,
        namespace: str,
        on_change: Callable[[TenantKey | None, Obj | None], None],
    ) -> None:
        self.access = access
        self.namespace = namespace
        self._on_change = on_change
        self.client = client
        self._gate = LinkGate(on_change=lambda _: on_change(None, None), server=access.host)
        self._watches = WatchGroup(self.client, self._gate)
        self._closing: asyncio.Task[None] | None = None
        self._keys: set[TenantKey] = set()
        self._cards: tuple[Obj, ...] = ()
        self._card_macs = card_macs(self._cards)
        self.drains = DrainWatches(self.client, self._gate, on_change=lambda: on_change(None, None))
        self.leases = LeasePoller(self.client, self._gate, namespace, on_change=lambda: on_change(None, None))
        # Most tenants use interconnect. Each object that only the first plan requests costs another full plan.
        self.want((*REQUIRED, *OPTIONAL_OBJECTS[Topology.INTERCONNECT]))
        self._attachments: tuple[Obj, ...] = ()
        self._networks: tuple[OvnNetwork, ...] = ()
        # Writes wait for it: with a primary network, a rollout would restart working pods into failure.
        self.attachments = self._watches.add(
            Ref(NETWORK_ATTACHMENT, None, ""),
            optional=True,
            keep=networks.attachment,
            on_change=lambda _: on_change(None, None),
        )
        # Last, because it is the longest list, and all others wait for the response to the first.
        self.nodes = self._watches.add(Ref(NODE, None, ""), keep=tenant_node, on_change=lambda _: on_change(None, None))
        self._account = OwnAccount(
            self.client,
            namespace,
            self._gate,
            on_doubt=functools.partial(self._watches.renew, ACCOUNT_WATCH.ref(namespace)),
        )

    def want(self, keys: tuple[TenantKey, ...]) -> None:
        """Add watches for these objects."""
        self._keys.update(keys)
        for key in keys:
            self._watches.add(
                key.ref(self.namespace),
                on_change=functools.partial(self._on_change, key),
                optional=key in OPTIONAL,
                seconds=self._account_watch_seconds if key is ACCOUNT_WATCH else None,
            )

    def watch_account(self) -> None:
        """Start watching our own account, to notice a revocation at once. No write depends on it."""
        self._account.watch()

    def _account_watch_seconds(self) -> int:
        return self._account.seconds()

    def want_card_macs(self) -> None:
        """Watch the SR-IOV operator's reports of the hosts' cards, if they exist and we may read them."""
        self._watches.add(_CARDS, optional=True, keep=card_state, on_change=lambda _: self._on_change(None, None))

    def want_host_ovnkube_pods(self) -> None:
        """Watch the hosts' ovnkube pods from now on. Listing them again for each step of a rollout would cost more."""
        self._watches.add(
            Ref(POD, self.namespace, ""),
            labels=HOST_OVNKUBE_SELECTOR,
            optional=True,
            keep=host_ovnkube_pod,
            on_change=lambda _: self._on_change(None, None),
        )

    @property
    def settled(self) -> bool:
        """Whether every watch that a plan depends on has had a response."""
        seen = (self._watches.get(key.ref(self.namespace)) for key in self._keys)
        lists = self.nodes.settled and self.attachments.settled
        return lists and all(each.visibility is not Visibility.UNSEEN for each in seen)

    @property
    def link(self) -> TenantLink:
        return self._gate.link

    def object(self, key: TenantKey) -> Obj | None:
        """Return one of the tenant's objects, or None if it is absent or unknown."""
        return self._watches.get(key.ref(self.namespace)).object

    def cluster(self, credential: Credential) -> TenantCluster:
        """Return an immutable snapshot of the tenant."""
        source = self._watches.found()
        for ref, found in source.items():
            if ref.name and found.visibility is not Visibility.PRESENT:
                # Access was revoked, so the cached object may be stale. Report the denial, which keeps the copies.
                source[ref] = Listing((), found.visibility)
        # There is one for each host, and they seldom change.
        if (cards := source.pop(_CARDS, Listing()).objects) is not self._cards:
            self._cards = cards
            self._card_macs = card_macs(cards)
        seen = clusters.tenant_cluster(source, namespace=self.namespace, credential=credential, link=self.link)
        return dataclasses.replace(
            seen,
            card_macs=self._card_macs,
            networks=self._ovn_networks(),
            networks_forbidden=self.attachments.visibility is Visibility.FORBIDDEN,
            leases=unless_disabled(self.leases.found, seen.object(TenantKey.DPU_HOST_DAEMON_SET)),
            workloads=self.drains.workloads,
            host_pods=self.drains.host_pods,
            maintenances=self.drains.maintenances,
        )

    def _ovn_networks(self) -> tuple[OvnNetwork, ...] | None:
        """Return None if they are unknown. After a denial, a network's deletion would go unnoticed."""
        if not self.attachments.complete:
            return () if self.attachments.visibility is Visibility.UNSERVED else None
        if (attachments := self.attachments.objects) is not self._attachments:
            self._attachments = attachments
            self._networks = networks.ovn_networks(attachments)
        return self._networks

    async def close(self) -> None:
        """Stop all watches and close the client, even if the caller is cancelled meanwhile.

        kopf cancels a deleted resource's loop while that is closing its watches. The loop has dropped its reference to
        them by then, so they would run forever.
        """
        self._closing = self._closing or asyncio.create_task(self._close(), name=f"close {self.access.host}")
        await asyncio.shield(self._closing)

    async def _close(self) -> None:
        await asyncio.gather(self._watches.close(), self.drains.close(), self.leases.close(), self._account.close())
        await self.client.close()

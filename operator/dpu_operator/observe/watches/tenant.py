"""The tenant cluster, by one named watch for each object that is needed."""

import asyncio
import dataclasses
import functools
from collections.abc import Callable, Iterable

from dpu_operator.kinds import NODE, SRIOV_NODE_STATE, Obj
from dpu_operator.kube.client import Cluster
from dpu_operator.kube.kubeconfig.vetting import Access
from dpu_operator.kube.link import LinkGate
from dpu_operator.model.clusters import Credential, TenantCluster, TenantKey, TenantLink, Visibility
from dpu_operator.model.objects import SRIOV_NAMESPACE, Ref
from dpu_operator.observe import clusters
from dpu_operator.observe.bluefield_cards import card_macs, card_state
from dpu_operator.observe.clusters import Listing
from dpu_operator.observe.scope import ALWAYS, OPTIONAL, tenant_node
from dpu_operator.observe.watches.account import OwnAccount
from dpu_operator.observe.watches.drains import DrainWatches
from dpu_operator.observe.watches.group import WatchGroup
from dpu_operator.plan.ovnkube.tenant_copies import COPIED

ACCOUNT_WATCH = TenantKey.OVNKUBE_CONFIG
"""The watch that tells whether the tenant has revoked our account; see `account`."""
ONLY_SHOWN = (TenantKey.CONTROL_PLANE,)
"""What no first write depends on, so that it is looked at after them."""
_CARDS = Ref(SRIOV_NODE_STATE, SRIOV_NAMESPACE, "")


class TenantWatches:
    """All that is watched with one tenant credential. It lives as long as that credential.

    Args:
        access: the vetted kubeconfig.
        client: for that kubeconfig; it is closed with the watches.
        namespace: the tenant's namespace of OVN-Kubernetes.
        on_change: called with the key that changed (None: nodes, or the link) and the changed object, if it was one.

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
        self._keys: set[TenantKey] = set()
        self._cards: tuple[Obj, ...] = ()
        self._card_macs = card_macs(self._cards)
        self.drains = DrainWatches(self.client, self._gate, on_change=lambda: on_change(None, None))
        self.want((*ALWAYS, TenantKey.IDENTITY_WEBHOOK, TenantKey.SCRIPT_LIB))
        # Last, because it is the longest list, and all others wait for the response to the first.
        self.nodes = self._watches.add(Ref(NODE, None, ""), keep=tenant_node, on_change=lambda _: on_change(None, None))
        self._account = OwnAccount(
            self.client,
            namespace,
            self._gate,
            on_doubt=functools.partial(self._watches.renew, ACCOUNT_WATCH.ref(namespace)),
        )

    def want(self, keys: tuple[TenantKey, ...]) -> None:
        """Watch these, too."""
        self._keys.update(keys)
        for key in keys:
            self._watches.add(
                key.ref(self.namespace),
                on_change=functools.partial(self._on_change, key),
                optional=key in OPTIONAL,
                seconds=self._telling_seconds if key is ACCOUNT_WATCH else None,
                urgent=key in COPIED,
            )

    def watch_account(self) -> None:
        """Hear at once when the tenant revokes our account. No write depends on it."""
        self._account.watch()

    def _telling_seconds(self) -> int:
        """See `OwnAccount.seconds`."""
        return self._account.seconds()

    def want_card_macs(self) -> None:
        """Watch what the SR-IOV operator reports of the hosts' cards, where the tenant has one and we may."""
        self._watches.add(_CARDS, optional=True, keep=card_state, on_change=lambda _: self._on_change(None, None))

    @property
    def settled(self) -> bool:
        """Whether each watch has an answer that writes depend on."""
        return self._settled(self._keys.difference(ONLY_SHOWN))

    @property
    def all_settled(self) -> bool:
        """Whether each watch has an answer."""
        return self._settled(self._keys)

    def _settled(self, keys: Iterable[TenantKey]) -> bool:
        seen = (self._watches.get(key.ref(self.namespace)) for key in keys)
        return self.nodes.settled and all(each.visibility is not Visibility.UNSEEN for each in seen)

    @property
    def link(self) -> TenantLink:
        return self._gate.link

    def object(self, key: TenantKey) -> Obj | None:
        """One of the tenant's objects, where it is there."""
        return self._watches.get(key.ref(self.namespace)).object

    def cluster(self, credential: Credential) -> TenantCluster:
        """A frozen copy of what is known now."""
        source = self._watches.found()
        for ref, found in source.items():
            if ref.name and found.visibility is not Visibility.PRESENT:
                # What was seen before our rights were taken away says nothing of now: it is a refusal, and copies stay.
                source[ref] = Listing((), found.visibility)
        # There is one for each host, and they seldom change.
        if (cards := source.pop(_CARDS, Listing()).objects) is not self._cards:
            self._cards, self._card_macs = cards, card_macs(cards)
        seen = clusters.tenant_cluster(source, namespace=self.namespace, credential=credential, link=self.link)
        return dataclasses.replace(
            seen,
            card_macs=self._card_macs,
            workloads=self.drains.workloads,
            host_pods=self.drains.host_pods,
            maintenances=self.drains.maintenances,
        )

    async def close(self) -> None:
        """End all watches and connections."""
        await asyncio.gather(self._watches.close(), self.drains.close(), self._account.close())
        await self.client.close()

"""Plans `add-tenant --grant-consent`: the output of `hosts manifests`, and the fields in the tenant's own objects."""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field

from dpu_operator.commands.hosts import consent_objects, operator_rbac
from dpu_operator.commands.hosts.shared_consent import SharedConsent
from dpu_operator.hosts.model import HostSide
from dpu_operator.hosts.plan import compose, tenant_objects
from dpu_operator.hosts.plan.cards import other_mellanox
from dpu_operator.hosts.plan.changes import NeededChange, changes, rebooting
from dpu_operator.hosts.plan.host_state import network_label
from dpu_operator.hosts.plan.names import OFFLOAD_REF, SHARED, SRIOV_CONFIG_REF
from dpu_operator.hosts.plan.ownership import without_claim
from dpu_operator.model.fields import text_at
from dpu_operator.model.kinds import Obj
from dpu_operator.model.objects import ACCOUNTS_NAMESPACE, OPERATOR_ACCOUNT, Ref
from dpu_operator.model.prose import listed
from dpu_operator.model.spec import ResourceSpec
from dpu_operator.plan.tenant.topology import detect
from dpu_shared.errors import UserError


@dataclass(frozen=True, slots=True)
class Grant:
    """The consent as the administrator confirms it."""

    objects: tuple[Obj, ...] = ()
    """Those that `hosts manifests` prints."""
    changes: tuple[NeededChange, ...] = ()
    """The writes, in their order."""
    versions: Mapping[Ref, str] = field(default_factory=dict)
    """The resourceVersion of each of the tenant's own objects, as it was read."""
    effects: tuple[str, ...] = ()
    """What the consent permits and starts, as messages for the prompt."""

    @property
    def commands(self) -> list[str]:
        """The commands that change the tenant's own objects in the same way."""
        return [change.command for change in self.changes if change.ref in SHARED]


@dataclass(frozen=True, slots=True)
class WantedConsent:
    """The consent for all resources of a tenant, before it is compared with the live objects."""

    objects: tuple[Obj, ...]
    limited_to: frozenset[str]
    """The only nodes that the operator may change. Empty for all workers."""


def require_hosts(config: Obj) -> None:
    if not ResourceSpec.of(config).has_hosts:
        raise UserError(
            "--grant-consent is for spec.hosts, which the OVNKubeConfig does not have.",
            "List the hosts in spec.hosts.names, or leave the option out.",
        )


def wanted(configs: Iterable[Obj], side: HostSide, *, named_hosts: bool, node_policy: Obj | None) -> WantedConsent:
    """Return the consent. If the live `node_policy` is limited to named hosts, so is the new one.

    Raises:
        UserError: the resources can't share one consent.

    """
    consent = SharedConsent(configs)
    label = network_label(side.tenant)
    is_limited = named_hosts or operator_rbac.names_hosts(node_policy)
    settings = consent_objects.settings(consent, detect(side.tenant).minor, label)
    permissions = consent_objects.permissions(consent, label, named_hosts=is_limited)
    return WantedConsent((*settings, *permissions), consent.named_hosts() if is_limited else frozenset())


def plan(consent: WantedConsent, config: Obj, side: HostSide, live: Mapping[Ref, Obj]) -> Grant:
    """Return the writes in the safe order. `live` has those of the consent's objects that exist.

    The tenant's two settings come first, so that the SR-IOV operator never writes a card's firmware. The policies come
    before the roles, so that the operator never has the permissions without their limits.
    """
    keeps_plugin = bool(other_mellanox(side.cards))
    fields = (
        tenant_objects.sriov_config(side.live.get(SRIOV_CONFIG_REF), keep_firmware_plugin=keeps_plugin),
        tenant_objects.offload(side.live.get(OFFLOAD_REF)),
    )
    objects = (without_claim(each, live) for each in consent.objects)
    needed = (*changes(fields, side.live), *changes(objects, live))
    versions = {ref: text_at(side.live[ref], "metadata", "resourceVersion") for ref in SHARED if ref in side.live}
    return Grant(consent.objects, needed, versions, tuple(_effects(consent, config, side, needed)))


def _effects(consent: WantedConsent, config: Obj, side: HostSide, needed: Iterable[NeededChange]) -> Iterator[str]:
    yield from compose.remarks(side)
    if rebooted := rebooting(filter(_may_reboot, needed), side.tenant.nodes):
        yield f"The changed configuration reboots {listed(rebooted, 10)}."
    nodes = listed(sorted(consent.limited_to), 10) if consent.limited_to else "every worker of the tenant"
    yield (
        f"The consent lets the account {ACCOUNTS_NAMESPACE}/{OPERATOR_ACCOUNT} drain, label and reboot {nodes}, and "
        "let the DPUs act as their kubelets. That amounts to root on these nodes."
    )
    settings = ResourceSpec.of(config).hosts
    selected = sorted(settings.names - settings.take_back)
    if settings.selector:
        selected.append("the nodes of spec.hosts.selector")
    if selected and not settings.paused:
        yield (
            f"The operator then hands over {listed(selected, 10)}: each is drained and rebooted when it and its DPU "
            "are ready, unless it is served already."
        )


def _may_reboot(change: NeededChange) -> bool:
    """A pool's limit is part of its spec, but changes no machine."""
    return [path for path in change.paths if path.startswith("spec.")] != ["spec.maxUnavailable"]

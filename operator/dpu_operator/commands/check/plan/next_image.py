"""Which image the DPUs will get when their tenant has another release, chosen as the operator will choose it then."""

import dataclasses
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from dpu_operator.commands.check.plan.prerequisites import Found
from dpu_operator.image_references import Lookup, LookupNeeded
from dpu_operator.model.clusters import InfraCluster, Seen, TenantCluster, TenantKey, Visibility
from dpu_operator.model.fields import text_at
from dpu_operator.plan.delivery import pool_state
from dpu_operator.plan.maintenance.settings import MaintenanceSettings
from dpu_operator.plan.ovnkube.image import ImageChoice, choose, daemon_set_ref, lookups_for
from dpu_operator.plan.ovnkube.image_lookups import own_release_image, pending
from dpu_operator.plan.ovnkube.image_search import COMPONENT, architectures, ovnkube_image, payload_architectures
from dpu_operator.plan.pods.rollout import is_newer
from dpu_operator.plan.tenant.topology import VERSION_ANNOTATION, Detection, minor_of
from dpu_operator.reasons import Reason


@dataclass(frozen=True, slots=True)
class _Outlook:
    """What the operator will choose, and what it was asked for that."""

    choice: ImageChoice | None
    """None where it will be the tenant's own image, and no registry tells which one that is."""
    asked: tuple[LookupNeeded, ...]


def lookups_needed(
    infra: InfraCluster, tenant: TenantCluster, detection: Detection, release: str
) -> tuple[LookupNeeded, ...]:
    """What has to be looked up in registries for `next_image`, as far as the answers so far lead."""
    return _look_ahead(infra, tenant, detection, release).asked


def next_image(
    infra: InfraCluster, tenant: TenantCluster, detection: Detection, release: str, *, unread: Sequence[str] = ()
) -> tuple[Found, str]:
    """Whether the DPUs will have an image of that release: which one and from where, or what to do for one.

    Args:
        infra: with the answers of registries.
        tenant: the tenant as it is now.
        detection: what it runs.
        release: what it is to run.
        unread: phrases about what of infra's settings for registries could not be read.

    """
    ahead = _look_ahead(infra, tenant, detection, release)
    answers = {need.reference: lookup for need in ahead.asked if (lookup := infra.lookups.get(need.reference))}
    given = _given(infra) if detection.version != release else None
    if ahead.choice is None:
        silent = next(iter(answers.values()), None)
        state, what = Found.OK, f"The tenant's own images are for the DPUs' architecture, too.{_from_here(silent)}"
    elif given:
        to_come = release if minor_of(release) != detection.minor else ""
        state, what = _overridden(given, answers.get(given[0]), ahead.choice, to_come)
        what += "" if state is Found.OK else f" Name one of {release} there when the tenant begins, or none."
    elif ahead.choice.image and ahead.choice.matched:
        state, what = _found(infra, ahead, answers.get(ahead.choice.image), release)
    elif ahead.choice.reason is Reason.IMAGE_NOT_ALLOWED:
        state, what = Found.MISSING, ahead.choice.message
    else:
        state, what = _not_found(infra, ahead.choice, answers, release)
    if not unread or not answers:
        return state, what
    # The operator may find with that what was not found here.
    state = Found.UNKNOWN if state is Found.MISSING else state
    return state, f"{what} This rests on less than the operator knows: {', and '.join(unread)}."


def _not_found(
    infra: InfraCluster, choice: ImageChoice, answers: Mapping[str, Lookup], release: str
) -> tuple[Found, str]:
    """Why there is no image, and how the DPUs are sure to get one."""
    have = text_at(infra.infra_ovnkube.object, "metadata", "annotations", VERSION_ANNOTATION)
    infra_has, remedy = f"Infra has release {have or 'of its own'}", _remedy(infra, have, release)
    if not answers:
        what = f"{infra_has}, so that the operator will ask registries for {release}."
        return Found.UNKNOWN, f"{what} To be sure, {remedy}."
    if silent := next((lookup for lookup in answers.values() if lookup.unanswered), None):
        what = f"{infra_has}, and whether a registry has {release} for the DPUs is not known."
        return Found.UNKNOWN, f"{what}{_from_here(silent)} To be sure, {remedy}."
    problems = [lookup.problem for lookup in answers.values() if lookup.problem] or [choice.what]
    return Found.MISSING, (
        f"{infra_has}, and no registry has {release} for the DPUs, which would stay with the release that they run. "
        f"For {release}, "
        f"{remedy}, or name an image of it in spec.ovnKubeImage. Asked were {_some(list(answers))}: "
        f"{' '.join(dict.fromkeys(problems))}"
    )


def _remedy(infra: InfraCluster, have: str, release: str) -> str:
    """How the DPUs are sure to get an image, to follow a comma."""
    mirror = "mirror that release for the DPUs (`oc adm release mirror`)"
    return mirror if is_newer(have, release) else f"upgrade infra first ({_notice(infra)}), or {mirror}"


def _some(places: Sequence[str]) -> str:
    return places[0] + (f" and {len(places) - 1} more" if len(places) > 1 else "")


def _look_ahead(infra: InfraCluster, tenant: TenantCluster, detection: Detection, release: str) -> _Outlook:
    members, lookups = pool_state.members(infra.pool.object, infra.nodes), lookups_for(infra)
    payload = payload_architectures(tenant)
    if detection.version != release:
        own, place = "", own_release_image(tenant, release, payload)
        if not _given(infra) and payload in ({"multi"}, architectures(members)) and lookups.allows(place):
            lookup = lookups.ask(place, release=True)
            if lookup is None or pending(lookup) or lookup.unanswered:
                return _Outlook(None, lookups.needed)
            own = lookup.components.get(COMPONENT, "")
        tenant = _upgraded(tenant, release, own)
    return _Outlook(
        choose(infra, tenant, dataclasses.replace(detection, version=release), members, lookups), lookups.needed
    )


def _upgraded(tenant: TenantCluster, release: str, image: str) -> TenantCluster:
    """Return the tenant with DaemonSets of that release. `image` is empty if it lacks the DPUs' architecture."""
    containers = [{"name": "ovnkube-controller", "image": image}]
    metadata, template = {"annotations": {VERSION_ANNOTATION: release}}, {"spec": {"containers": containers}}
    seen = Seen(Visibility.PRESENT, {"metadata": metadata, "spec": {"template": template}})
    moved = {TenantKey.NODE_DAEMON_SET: seen, TenantKey.DPU_HOST_DAEMON_SET: seen}
    return dataclasses.replace(tenant, objects={**tenant.objects, **moved})


def _given(infra: InfraCluster) -> tuple[str, str] | None:
    """The image that a person has named for the DPUs, and where."""
    if image := text_at(infra.spec, "ovnKubeImage"):
        return image, "spec.ovnKubeImage"
    if image := infra.images.get("ovnkube", ""):
        return image, "RELATED_IMAGE_OVNKUBE of the operator"
    return None


def _overridden(given: tuple[str, str], lookup: Lookup | None, choice: ImageChoice, release: str) -> tuple[Found, str]:
    """An image that a person has named is refused where its labels tell another minor release.

    Args:
        given: the image, and where it is named.
        lookup: what its registry says.
        choice: the operator's.
        release: what the tenant is to run; '' within a minor release, in which the DPUs keep it.

    """
    image, where = given
    if release and lookup is not None:
        if lookup.unanswered:
            return Found.UNKNOWN, f"{where} names {image}, and its release is not known.{_from_here(lookup)}"
        if choice.matched and minor_of(f"{lookup.version}.0") == minor_of(release):
            what = f"The DPUs will get {choice.image}, which {where} names and which is of release {lookup.version}."
            return Found.OK, what
    return Found.MISSING, f"{where} names {image}, with which the DPUs would stay."


def _found(infra: InfraCluster, ahead: _Outlook, lookup: Lookup | None, release: str) -> tuple[Found, str]:
    """An image, and whether the DPUs can pull it as far as registries have been asked for it."""
    image, source = (ahead.choice.image, ahead.choice.source) if ahead.choice else ("", "")
    if image == ovnkube_image(infra.live.get(daemon_set_ref(infra.namespace))):
        return Found.OK, f"The DPUs run {image} already, which is of release {release}."
    place = next((need.reference for need in reversed(ahead.asked) if need.release), "")
    whence = {
        "infra": f"from infra, which has release {release}",
        "tenant": "the tenant's own, which is for their architecture, too",
        "release": f"from the release image {place}",
    }.get(source, "which a person has named")
    what = f"The DPUs will get {image}, {whence}."
    if lookup is None or not lookup.problem:
        return Found.OK, what
    if lookup.unanswered:
        return Found.UNKNOWN, f"{what} Whether they can pull it is not known.{_from_here(lookup)}"
    return Found.MISSING, f"{what} They can't pull it: {lookup.problem} Mirror the images of that release, too."


def _from_here(lookup: Lookup | None) -> str:
    """What a registry did not tell this machine."""
    return f" From here: {lookup.problem} The operator may still get an answer." if lookup else ""


def _notice(infra: InfraCluster) -> str:
    """What a host notices of infra's upgrade."""
    if MaintenanceSettings.from_spec(infra.spec).drain_hosts:
        return "each DPU reboots for that, when its host has been drained"
    return "each DPU reboots for that, and its host has no network meanwhile"

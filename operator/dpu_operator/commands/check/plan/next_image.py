"""Predicts the image that the DPUs will get after a tenant upgrade, with the operator's own selection code."""

import dataclasses
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from dpu_operator.model.checks import CheckResult
from dpu_operator.model.clusters import InfraCluster, Seen, TenantCluster, TenantKey, Visibility
from dpu_operator.model.fields import text_at
from dpu_operator.model.image_references import Lookup, LookupNeeded
from dpu_operator.model.prose import listed
from dpu_operator.model.reasons import Reason
from dpu_operator.plan.delivery import pool_state
from dpu_operator.plan.ovnkube.image import ImageChoice, choose, daemon_set_ref, lookups_for
from dpu_operator.plan.ovnkube.image_lookups import own_release_image, pending
from dpu_operator.plan.ovnkube.image_search import COMPONENT, architectures, ovnkube_image, payload_architectures
from dpu_operator.plan.pods.rollout import is_newer
from dpu_operator.plan.tenant.topology import VERSION_ANNOTATION, Detection, minor_of


@dataclass(frozen=True, slots=True)
class _Prediction:
    """The image that the operator will choose, and the registry lookups that the choice needs."""

    choice: ImageChoice | None
    """The chosen image, or None if it will be the tenant's own but no registry could be queried for its name."""
    needed: tuple[LookupNeeded, ...]


def lookups_needed(
    infra: InfraCluster, tenant: TenantCluster, detection: Detection, release: str
) -> tuple[LookupNeeded, ...]:
    """Return the registry lookups that are needed to predict the DPUs' image for a release, given those so far."""
    return _predict(infra, tenant, detection, release).needed


def next_image(
    infra: InfraCluster, tenant: TenantCluster, detection: Detection, release: str, *, unread: Sequence[str] = ()
) -> tuple[CheckResult, str]:
    """Check that the DPUs will have an image of a release. The message names its source, or how to provide one.

    Args:
        infra: the infra cluster, with the results of the registry lookups.
        tenant: the tenant before the upgrade.
        detection: the tenant's current release and topology.
        release: the target release.
        unread: phrases that describe which of infra's registry settings could not be read.

    """
    prediction = _predict(infra, tenant, detection, release)
    results = {need.reference: lookup for need in prediction.needed if (lookup := infra.lookups.get(need.reference))}
    override = _override(infra) if detection.version != release else None
    if prediction.choice is None:
        failed = next(iter(results.values()), None)
        state = CheckResult.OK
        what = f"The tenant's own images also support the DPUs' architecture.{_local_failure(failed)}"
    elif override:
        target = release if minor_of(release) != detection.minor else ""
        state, what = _overridden(override, results.get(override[0]), prediction.choice, target)
        what += "" if state is CheckResult.OK else f" When the upgrade starts, clear it or set it for {release}."
    elif prediction.choice.image and prediction.choice.matched:
        state, what = _found(infra, prediction, results.get(prediction.choice.image), release)
    elif prediction.choice.reason is Reason.IMAGE_NOT_ALLOWED:
        state = CheckResult.MISSING
        what = prediction.choice.message
    else:
        state, what = _not_found(infra, prediction.choice, results, release)
    if not unread or not results:
        return state, what
    # With those settings, the operator may find an image that this command did not.
    state = CheckResult.UNKNOWN if state is CheckResult.MISSING else state
    return state, f"{what} The operator may get another result, because {', and '.join(unread)}."


def _not_found(
    infra: InfraCluster, choice: ImageChoice, results: Mapping[str, Lookup], release: str
) -> tuple[CheckResult, str]:
    """Explain why no image was found, and how to provide one."""
    have = text_at(infra.infra_ovnkube.object, "metadata", "annotations", VERSION_ANNOTATION)
    infra_has = f"Infra has release {have or 'of its own'}"
    remedy = _remedy(infra, have, release)
    if not results:
        what = f"{infra_has}, so the operator will search registries for {release}."
        return CheckResult.UNKNOWN, f"{what} To be sure, {remedy}."
    if failed := next((lookup for lookup in results.values() if lookup.unavailable), None):
        what = f"{infra_has}, and whether a registry has {release} for the DPUs is not known."
        return CheckResult.UNKNOWN, f"{what}{_local_failure(failed)} To be sure, {remedy}."
    problems = [lookup.problem for lookup in results.values() if lookup.problem] or [choice.what]
    return CheckResult.MISSING, (
        f"{infra_has}, and no registry has {release} for the DPUs, so they would keep their current release. "
        f"To fix that, {remedy}, or set spec.ovnKubeImage to an image of {release}. "
        f"Looked up {listed(list(results), 1)}: {' '.join(dict.fromkeys(problems))}"
    )


def _remedy(infra: InfraCluster, have: str, release: str) -> str:
    """Return a clause that explains how to provide an image of the release."""
    mirror = "mirror that release for the DPUs (`oc adm release mirror`)"
    return mirror if is_newer(have, release) else f"upgrade infra first ({_impact(infra)}), or {mirror}"


def _predict(infra: InfraCluster, tenant: TenantCluster, detection: Detection, release: str) -> _Prediction:
    members = pool_state.members(infra.pool.object, infra.nodes)
    lookups = lookups_for(infra)
    payload = payload_architectures(tenant)
    if detection.version != release:
        own = ""
        place = own_release_image(tenant, release, payload)
        if not _override(infra) and payload in ({"multi"}, architectures(members)) and lookups.allows(place):
            lookup = lookups.request(place, release=True)
            if lookup is None or pending(lookup) or lookup.unavailable:
                return _Prediction(None, lookups.needed)
            own = lookup.components.get(COMPONENT, "")
        tenant = _upgraded(tenant, release, own)
    return _Prediction(
        choose(infra, tenant, dataclasses.replace(detection, version=release), members, lookups), lookups.needed
    )


def _upgraded(tenant: TenantCluster, release: str, image: str) -> TenantCluster:
    """Return the tenant as if it ran `release`. Pass an empty `image` if it would lack the DPUs' architecture."""
    containers = [{"name": "ovnkube-controller", "image": image}]
    metadata = {"annotations": {VERSION_ANNOTATION: release}}
    template = {"spec": {"containers": containers}}
    seen = Seen(Visibility.PRESENT, {"metadata": metadata, "spec": {"template": template}})
    moved = {TenantKey.NODE_DAEMON_SET: seen, TenantKey.DPU_HOST_DAEMON_SET: seen}
    return dataclasses.replace(tenant, objects={**tenant.objects, **moved})


def _override(infra: InfraCluster) -> tuple[str, str] | None:
    """Return the image that an administrator has set for the DPUs, and the name of that setting."""
    if image := infra.spec.ovnkube_image:
        return image, "spec.ovnKubeImage"
    if image := infra.images.get("ovnkube", ""):
        return image, "RELATED_IMAGE_OVNKUBE of the operator"
    return None


def _overridden(
    override: tuple[str, str], lookup: Lookup | None, choice: ImageChoice, release: str
) -> tuple[CheckResult, str]:
    """Check an image that an administrator has set. It is rejected if its labels name another minor release.

    Args:
        override: the image, and the name of the setting.
        lookup: the result of its registry lookup.
        choice: the image that the operator will choose.
        release: the target release, or '' for an upgrade within a minor release, in which the DPUs keep the image.

    """
    image, where = override
    if release and lookup is not None:
        if lookup.unavailable:
            return CheckResult.UNKNOWN, f"{where} names {image}, and its release is not known.{_local_failure(lookup)}"
        if choice.matched and minor_of(f"{lookup.version}.0") == minor_of(release):
            what = f"The DPUs will get {choice.image}, which is set in {where} and has release {lookup.version}."
            return CheckResult.OK, what
    return CheckResult.MISSING, f"{where} is set to {image}, so the DPUs would keep that image."


def _found(
    infra: InfraCluster, prediction: _Prediction, lookup: Lookup | None, release: str
) -> tuple[CheckResult, str]:
    """Describe the chosen image, and check that the DPUs can pull it if it was looked up."""
    image, source = (prediction.choice.image, prediction.choice.source) if prediction.choice else ("", "")
    if image == ovnkube_image(infra.live.get(daemon_set_ref(infra.namespace))):
        return CheckResult.OK, f"The DPUs run {image} already, which has release {release}."
    place = next((need.reference for need in reversed(prediction.needed) if need.release), "")
    origin = {
        "infra": f"from infra, which has release {release}",
        "tenant": "the tenant's own image, which also supports their architecture",
        "release": f"from the release image {place}",
    }.get(source, "which an administrator has set")
    what = f"The DPUs will get {image}, {origin}."
    if lookup is None or not lookup.problem:
        return CheckResult.OK, what
    if lookup.unavailable:
        return CheckResult.UNKNOWN, f"{what} Whether they can pull it is not known.{_local_failure(lookup)}"
    return CheckResult.MISSING, f"{what} They can't pull it: {lookup.problem} Mirror the images of that release, too."


def _local_failure(lookup: Lookup | None) -> str:
    """Return a message about this failed lookup, which may still succeed in the operator, or '' for None."""
    return f" From this machine: {lookup.problem} The operator's lookup may still succeed." if lookup else ""


def _impact(infra: InfraCluster) -> str:
    """Return a clause that describes how an upgrade of infra affects the hosts."""
    if infra.spec.maintenance.drain_hosts:
        return "each DPU then reboots after its host has been drained"
    return "each DPU then reboots, and its host has no network meanwhile"

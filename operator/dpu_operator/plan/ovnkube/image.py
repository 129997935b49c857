"""Chooses the ovnkube image for the DPUs: the tenant's release, built for the DPUs' CPU architecture.

The operator never switches to an image of another release or architecture. It follows the tenant's DaemonSet instead of
waiting for the tenant's upgrade to finish, because OpenShift upgrades nodes before the control plane, and that is the
tested order.

A suitable image that is already running is kept, because switching to another image of the same release would restart
every DPU's pods needlessly. For this purpose, annotations on the DaemonSet record where its image came from.
"""

import dataclasses
from collections.abc import Mapping
from dataclasses import dataclass

from dpu_operator.model import image_references
from dpu_operator.model.clusters import Evaluated, InfraCluster, TenantCluster
from dpu_operator.model.fields import map_at, text_at
from dpu_operator.model.image_references import Lookup
from dpu_operator.model.kinds import DAEMON_SET, Obj
from dpu_operator.model.objects import Ref
from dpu_operator.model.reasons import Reason
from dpu_operator.plan.diff import is_ours
from dpu_operator.plan.ovnkube.image_lookups import Lookups, pending
from dpu_operator.plan.ovnkube.image_policy import ImagePolicy, describe_rejection
from dpu_operator.plan.ovnkube.image_search import (
    architectures,
    for_architectures,
    infra_image,
    join_names,
    ovnkube_image,
    problem_clause,
    search_image,
    tenant_image,
)
from dpu_operator.plan.tenant.topology import VERSION_ANNOTATION, Detection, minor_of

DAEMON_SET_NAME = "ovnkube-node"
ORIGIN_ANNOTATION = "dpu.openshift.io/image-origin"
"""On the DaemonSet: the `origin` of its image."""
ARCHITECTURES_ANNOTATION = "dpu.openshift.io/image-architectures"
"""On the DaemonSet: the CPU architectures of its image, separated by commas."""


def daemon_set_ref(namespace: str) -> Ref:
    return Ref(DAEMON_SET, namespace, DAEMON_SET_NAME)


@dataclass(frozen=True, slots=True)
class ImageChoice:
    """The image to run, its release, its source, and a message that explains the choice.

    `source` is one of `spec`, `environment`, `infra`, `tenant`, `release`, `running`, or empty if there is no image.
    `matched` is false if the DPUs run, or would have to run, a different release than the tenant.
    """

    image: str | None
    version: str
    source: str
    what: str
    matched: bool
    hint: str = ""
    reason: Reason | None = None
    """The reason for VersionAligned=False, if the cause is not a different release."""
    note: str = ""
    """A remark for the VersionAligned message, even if the condition is true."""
    origin: str = ""
    """Where the image was found when it was chosen: the value of an override, or `tenant`, `infra`, `release`."""
    architectures: frozenset[str] = frozenset()
    """The architectures that the image is known to support."""

    @property
    def message(self) -> str:
        return f"{self.what} {self.hint}".strip()

    @property
    def annotations(self) -> dict[str, str]:
        """Return the annotations that record this choice on the DaemonSet."""
        annotations = {
            VERSION_ANNOTATION: self.version,
            ORIGIN_ANNOTATION: self.origin,
            ARCHITECTURES_ANNOTATION: ",".join(sorted(self.architectures)),
        }
        return {key: value for key, value in annotations.items() if value}


@dataclass(frozen=True, slots=True)
class _Running:
    """The image in the operator's current DaemonSet."""

    image: str
    version: str
    origin: str
    architectures: frozenset[str]

    def fits(self, needed: set[str]) -> bool:
        return needed <= self.architectures

    def is_of(self, reference: str) -> bool:
        """Return whether the image is this reference or, if the reference is a tag, a digest in the same repository."""
        wanted = image_references.parse(reference)
        have = image_references.parse(self.image)
        if wanted is None or have is None:
            return False
        return self.image == reference or (not wanted.digest and bool(have.digest) and wanted.name == have.name)


def lookups_for(infra: InfraCluster) -> Lookups:
    """Return the registry lookup results, together with the resource's policy for the tenant's images."""
    live = infra.live.get(daemon_set_ref(infra.namespace))
    running = ovnkube_image(live) if live is not None and is_ours(live, infra.owner) else ""
    policy = ImagePolicy(
        configured=infra.spec.allowed_image_repositories,
        trusted_images=(running, ovnkube_image(infra.infra_ovnkube.object)),
        mirrors=infra.image_mirrors,
    )
    return Lookups(infra, policy)


def choose(
    infra: InfraCluster,
    tenant: TenantCluster,
    detection: Detection,
    members: Evaluated[Obj],
    lookups: Lookups | None = None,
) -> ImageChoice:
    """Choose the image for the DPUs of a pool.

    Args:
        infra: the infra cluster.
        tenant: the tenant cluster.
        detection: what the tenant runs.
        members: the pool's Nodes.
        lookups: provides registry lookup results, and records which ones the choice depends on.

    """
    lookups = lookups or lookups_for(infra)
    wanted = detection.version
    needed = architectures(members)
    running = _running(infra)
    given = (
        (infra.spec.ovnkube_image, "spec", "spec.ovnKubeImage"),
        (infra.images.get("ovnkube") or "", "environment", "the operator's environment"),
    )
    for text, source, where in given:
        if text:
            return _configured(text, source, where, wanted=wanted, needed=needed, running=running, lookups=lookups)
    if not wanted:
        return _keep_running(running, "", "The tenant's release is not known", "Set spec.ovnKubeImage, or wait.")
    choice = _follow(infra, tenant, wanted=wanted, needed=needed, running=running, lookups=lookups)
    if not lookups.rejected:
        return choice
    rejection = describe_rejection(lookups.rejected)
    if choice.matched or choice.reason:
        return dataclasses.replace(choice, note=f"{choice.note} {rejection}".strip())
    return dataclasses.replace(choice, hint=rejection, reason=Reason.IMAGE_NOT_ALLOWED)


def _follow(
    infra: InfraCluster, tenant: TenantCluster, *, wanted: str, needed: set[str], running: _Running, lookups: Lookups
) -> ImageChoice:
    """Choose an image of the tenant's release `wanted` for the `needed` architectures, preferring the running one."""
    current = {"tenant": tenant_image(tenant, wanted, lookups), "infra": infra_image(infra, wanted), "release": ""}
    if running.version == wanted and running.fits(needed) and not _replaced(running, current):
        return _found(running.image, wanted, running.origin, running.architectures)
    search = search_image(infra, tenant, wanted=wanted, needed=needed, lookups=lookups)
    if search.image:
        return _found(search.image, wanted, search.source, frozenset(needed), search.note)
    what = f"ovnkube image of release {wanted}{for_architectures(needed)}"
    if search.waits_for:
        why = f"The registry of {search.waits_for} is being queried for an {what}"
        return _keep_running(running, wanted, why, "Wait a moment.", reason=Reason.ASKING_REGISTRIES)
    why = f"No {what} is known ({'; '.join(search.reasons)})"
    return _keep_running(running, wanted, why, f"Bring infra to release {wanted}, or set spec.ovnKubeImage.")


def _configured(
    text: str, source: str, where: str, *, wanted: str, needed: set[str], running: _Running, lookups: Lookups
) -> ImageChoice:
    """Use the image `text` that an administrator has set, unless its architecture or release is known to be wrong."""
    reference = image_references.parse(text)
    if reference is None:
        why = f"The value {text[:200]!r} in {where} is not a valid image reference"
        return _keep_running(running, wanted, why, "Write it as host/repository@digest.", reason=Reason.IMAGE_REFUSED)
    message = f"The DPUs run {text}, as set in {where}."
    same = running.origin == text and running.is_of(text)
    settled = same and "@" in running.image and minor_of(running.version) == minor_of(wanted)
    kept = ImageChoice(
        running.image, wanted, source, message, matched=True, origin=text, architectures=running.architectures
    )
    if settled and running.fits(needed):
        return kept
    lookup = lookups.request(text)
    if pending(lookup):
        why = f"The registry of {text}, set in {where}, is being queried"
        return (
            kept if settled else _keep_running(running, wanted, why, "Wait a moment.", reason=Reason.ASKING_REGISTRIES)
        )
    if lookup is None or lookup.problem:
        if settled:
            return kept
        return ImageChoice(
            text, wanted, source, message, matched=True, note=_unverified_note(reference, lookup), origin=text
        )
    have = join_names(lookup.digests)
    want = join_names(needed)
    if needed - set(lookup.digests):
        why = f"The image {text} of {where} is for {have}, while the pool's DPUs are {want}"
        return _keep_running(
            running, wanted, why, f"Set an image for {want}, or remove the setting.", reason=Reason.IMAGE_REFUSED
        )
    if wanted and lookup.version and minor_of(lookup.version) != minor_of(wanted):
        why = f"The image {text} of {where} is of release {lookup.version}, while the tenant has {wanted}"
        return _keep_running(
            running, wanted, why, f"Set an image of {wanted}, or remove the setting.", reason=Reason.IMAGE_REFUSED
        )
    image = text if reference.digest else reference.pinned(lookup.digest)
    return ImageChoice(
        image, wanted, source, message, matched=True, origin=text, architectures=frozenset(lookup.digests)
    )


def _unverified_note(reference: image_references.Reference, lookup: Lookup | None) -> str:
    """Return a note on what could not be verified about a configured image whose lookup failed."""
    if lookup is None:
        return ""
    unknown = "its architecture" if reference.digest else "its digest, so the DPUs may end up running different images"
    return (
        f"{reference} is used unverified: its registry could not be queried for {unknown} ({problem_clause(lookup)})."
    )


def _replaced(running: _Running, current: Mapping[str, str]) -> bool:
    """Return whether the running image was an override, or its origin has another one now (`current`, by origin)."""
    if running.origin not in current:
        return True
    return bool(current[running.origin]) and not running.is_of(current[running.origin])


def _found(image: str, version: str, source: str, known: frozenset[str] = frozenset(), note: str = "") -> ImageChoice:
    whose = {
        "infra": "using infra's own image",
        "tenant": f"using the tenant's own image, which exists{for_architectures(known)}",
        "release": f"using the image of that release{for_architectures(known)}",
    }[source]
    message = f"The DPUs run {version}, the tenant's release, {whose}."
    return ImageChoice(image, version, source, message, matched=True, note=note, origin=source, architectures=known)


def _keep_running(
    running: _Running, wanted: str, why: str, remedy: str, *, reason: Reason | None = None
) -> ImageChoice:
    """Keep the running image, if any: a DPU with the old release serves its host, and one without pods does not."""
    if not running.image:
        why = f"{why}, so no ovnkube-node can start on the DPUs."
        return ImageChoice(None, "", "", why, matched=False, hint=remedy, reason=reason)
    matched = bool(wanted) and running.version == wanted
    if matched and reason != Reason.IMAGE_REFUSED:
        why = f"The DPUs run {wanted}, the tenant's release, using their current image."
        remedy = ""
        reason = None
    else:
        why = f"{why}, so the DPUs keep running {running.version or 'their current image'}."
    return ImageChoice(
        running.image, running.version, "running", why,
        matched=matched, hint=remedy, reason=reason, origin=running.origin, architectures=running.architectures,
    )  # fmt: skip


def _running(infra: InfraCluster) -> _Running:
    live = infra.live.get(daemon_set_ref(infra.namespace))
    annotations = map_at(live, "metadata", "annotations")
    known = text_at(annotations, ARCHITECTURES_ANNOTATION).split(",")
    return _Running(
        ovnkube_image(live),
        text_at(annotations, VERSION_ANNOTATION),
        text_at(annotations, ORIGIN_ANNOTATION),
        frozenset(known) - {""},
    )

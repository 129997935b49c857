"""The condition VersionAligned: whether ovnkube on the DPUs has the tenant's release."""

from dpu_operator.model.planned import Condition, Truth
from dpu_operator.model.prose import listed
from dpu_operator.model.reasons import Reason
from dpu_operator.plan.conditions.situation import Situation
from dpu_operator.plan.pods import rollout, waiting
from dpu_operator.plan.pods.rollout import is_newer

TYPE = "VersionAligned"
"""True if the DPUs run the tenant's release of ovnkube."""


def condition(situation: Situation) -> Condition:
    """Compare the release of ovnkube on the DPUs with the tenant's."""
    image = situation.image
    detection = situation.detection
    following = situation.following
    tenant_version = detection.version if detection.settled else ""
    image_version = image.version if image.image else ""
    message = "" if image.matched and not image.reason else image.message
    if not tenant_version:
        text = message or "The release of the tenant's ovnkube is not known. It is read once the tenant is reachable."
        return Condition(TYPE, Truth.UNKNOWN, Reason.TENANT_VERSION_UNKNOWN, text)
    tenant = following.tenant
    phase = (f" {tenant.description}." if tenant.description else "") + (f" {image.note}" if image.note else "")
    if following.hold is not None:
        return Condition(TYPE, Truth.FALSE, Reason.WAITING_FOR_CONTROL_PLANE, following.hold.message)
    if image.reason:
        return Condition(TYPE, Truth.FALSE, image.reason, message + phase)
    if not image_version:
        text = message or (
            f"The tenant's ovnkube has release {tenant_version}, and that of the DPUs' image "
            f"({image.source or 'none'}) is not known. "
            "Compare them, or remove spec.ovnKubeImage."
        )
        return Condition(TYPE, Truth.UNKNOWN, Reason.IMAGE_VERSION_UNKNOWN, text + phase)
    if tenant_version != image_version:
        text = message or (
            f"The tenant's ovnkube has release {tenant_version}, and the DPUs' image ({image.source}) {image_version}. "
            "Set spec.ovnKubeImage to an image of the tenant's release for the DPUs' architecture."
        )
        if tenant.control_plane_done and is_newer(tenant_version, image_version):
            text += (
                f" The tenant's control plane has release {tenant_version} already, and older nodes are not tested "
                "with it."
            )
            return Condition(TYPE, Truth.FALSE, Reason.OVERDUE, text)
        return Condition(TYPE, Truth.FALSE, Reason.VERSION_DIFFERS, text + phase)
    if behind := _behind(situation):
        text = (
            f"The DPUs are following the tenant to release {tenant_version} ({image.source}). Not yet updated: "
            f"{listed(behind)}. Wait."
        )
        late = f" The tenant's control plane has release {tenant_version} already." if tenant.control_plane_done else ""
        return Condition(TYPE, Truth.FALSE, Reason.FOLLOWING, text + late + phase)
    text = f"Tenant and DPUs run ovnkube {tenant_version} (image: {image.source})."
    return Condition(TYPE, Truth.TRUE, Reason.ALIGNED, text + phase)


def _behind(situation: Situation) -> tuple[str, ...]:
    """Return the DPUs that do not run the chosen image yet."""
    live = situation.daemon_set
    pods = situation.infra.pods
    if live is None or not situation.image.image:
        return ()
    return rollout.behind(pods, current=waiting.current_pods(live, pods), image=situation.image.image)

"""`dpu-operator hosts manifests`: prints what a tenant needs for `spec.hosts`. It reads no cluster."""

from collections.abc import Iterator
from pathlib import Path

from dpu_operator.commands.files.resource_file import load_configs
from dpu_operator.commands.files.yaml_text import as_yaml
from dpu_operator.commands.hosts import consent_objects, operator_rbac
from dpu_operator.commands.hosts.options import ManifestsOptions
from dpu_operator.commands.hosts.shared_consent import SharedConsent
from dpu_operator.hosts.plan import tenant_objects
from dpu_operator.hosts.plan.changes import NeededChange
from dpu_operator.hosts.plan.names import OFFLOAD_REF, SRIOV_CONFIG_REF
from dpu_operator.plan.tenant.topology import Minor, minor_of
from dpu_shared import console
from dpu_shared.errors import UserError

_APPLY = "kubectl apply --server-side -f FILE"


def main(options: ManifestsOptions) -> int:
    consent = SharedConsent(config for name in options.filename for config in load_configs(Path(name)))
    documents: list[str] = []
    comments = [f"What spec.hosts of {' and '.join(consent.resources)} needs in the tenant."]
    if options.only != "permissions":
        documents += map(as_yaml, consent_objects.settings(consent, _minor(options.release), options.host_label))
        comments += _fields_to_add(options)
    if options.only != "settings":
        permissions = consent_objects.permissions(consent, options.host_label, named_hosts=options.named_hosts)
        documents += map(as_yaml, permissions)
        comments += [
            "Apply the bindings last, so that the account never has its permissions without their limits:",
            f"  {_APPLY} -l '!{operator_rbac.BINDING_LABEL}' && {_APPLY}",
        ]
    console.show(*(f"# {line}" for line in comments))
    console.show_document("".join(documents))
    return 0


def _fields_to_add(options: ManifestsOptions) -> Iterator[str]:
    """Yield commands for the tenant's own objects. Applying a part of one would remove its other fields."""
    config = tenant_objects.sriov_config({"spec": {}}, keep_firmware_plugin=options.keep_firmware_plugin)
    offload = tenant_objects.offload(None)
    yield "Two objects are the tenant's own, and are left out. Add these fields to them, in Git if they are there:"
    yield f"  {NeededChange(SRIOV_CONFIG_REF, config, patch={'spec': config['spec']}).command}"
    yield f"  {NeededChange(OFFLOAD_REF, offload).command}"
    yield f"If that ConfigMap exists, add the key {tenant_objects.RESOURCE_KEY} only if it is missing."


def _minor(release: str | None) -> Minor | None:
    minor = minor_of(release) if release else None
    if release and minor is None:
        raise UserError(f"{release[:60]!r} is not a release.", "Write it as 4.21 or 4.21.3.")
    return minor

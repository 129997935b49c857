"""`dpu-operator hosts manifests`: prints what a tenant needs for `spec.hosts`. It reads no cluster."""

from collections.abc import Iterator
from pathlib import Path

from dpu_operator.commands.files.resource_file import load_configs
from dpu_operator.commands.files.yaml_text import as_yaml
from dpu_operator.commands.hosts import operator_rbac
from dpu_operator.commands.hosts.options import ManifestsOptions
from dpu_operator.commands.hosts.prepare_hosts import protected
from dpu_operator.commands.hosts.shared_consent import SharedConsent
from dpu_operator.hosts.plan import tenant_objects, virtual_functions
from dpu_operator.hosts.plan.account_policies import MATCH_DEFAULTS
from dpu_operator.hosts.plan.changes import NeededChange
from dpu_operator.hosts.plan.names import OFFLOAD_REF, SRIOV_CONFIG_REF
from dpu_operator.model.fields import labels_of
from dpu_operator.model.kinds import Obj
from dpu_operator.plan.tenant.topology import minor_of
from dpu_shared import console
from dpu_shared.errors import UserError

_APPLY = "kubectl apply --server-side -f FILE"


def main(options: ManifestsOptions) -> int:
    consent = SharedConsent(config for name in options.filename for config in load_configs(Path(name)))
    objects: list[Obj] = []
    comments = [f"What spec.hosts of {' and '.join(consent.resources)} needs in the tenant."]
    if options.only != "permissions":
        objects += _settings(options, consent.max_unavailable())
        comments += _fields_to_add(options)
    if options.only != "settings":
        hosts = consent.named_hosts() if options.named_hosts else ()
        objects += operator_rbac.objects(consent.verification(), options.host_label[0], hosts)
        comments += [
            "Apply the bindings last, so that the account never has its permissions without their limits:",
            f"  {_APPLY} -l '!{operator_rbac.BINDING_LABEL}' && {_APPLY}",
        ]
    console.show(*(f"# {line}" for line in comments))
    # Only the bindings may be pruned, which withdraws the consent.
    kept = (each if operator_rbac.BINDING_LABEL in labels_of(each) else protected(each) for each in objects)
    console.show_document("".join(map(as_yaml, kept)))
    return 0


def _fields_to_add(options: ManifestsOptions) -> Iterator[str]:
    """Yield commands for the tenant's own objects. Applying a part of one would remove its other fields."""
    config = tenant_objects.sriov_config({"spec": {}}, keep_firmware_plugin=options.keep_firmware_plugin)
    offload = tenant_objects.offload(None)
    yield "Two objects are the tenant's own, and are left out. Add these fields to them, in Git if they are there:"
    yield f"  {NeededChange(SRIOV_CONFIG_REF, config, patch={'spec': config['spec']}).command}"
    yield f"  {NeededChange(OFFLOAD_REF, offload).command}"
    yield f"If that ConfigMap exists, add the key {tenant_objects.RESOURCE_KEY} only if it is missing."


def _settings(options: ManifestsOptions, max_unavailable: int) -> Iterator[Obj]:
    """Yield the objects of `hosts prepare` that all hosts share, and that are ours. They are root on the hosts."""
    minor = minor_of(options.release) if options.release else None
    if options.release and minor is None:
        raise UserError(f"{options.release[:60]!r} is not a release.", "Write it as 4.21 or 4.21.3.")
    pool = tenant_objects.pool()
    yield pool | {"spec": pool["spec"] | {"maxUnavailable": max_unavailable}}
    yield tenant_objects.no_open_vswitch()
    yield tenant_objects.attachment()
    if minor and virtual_functions.has_policies(minor):
        for each in virtual_functions.policies(options.host_label):
            if constraints := each["spec"].get("matchConstraints"):
                each["spec"]["matchConstraints"] = MATCH_DEFAULTS | constraints
            yield each

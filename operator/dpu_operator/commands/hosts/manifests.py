"""`dpu-operator hosts manifests`: prints what a tenant needs for `spec.hosts`. It reads no cluster."""

from collections.abc import Iterator
from pathlib import Path

from dpu_operator.commands.files.resource_file import load_config
from dpu_operator.commands.files.yaml_text import as_yaml
from dpu_operator.commands.hosts import consent
from dpu_operator.commands.hosts.hosts import protected
from dpu_operator.commands.hosts.options import ManifestsOptions
from dpu_operator.hosts.plan import tenant_objects, virtual_functions
from dpu_operator.hosts.plan.settings import HostsSettings
from dpu_operator.model.fields import full_name
from dpu_operator.model.kinds import Obj
from dpu_operator.plan.tenant.topology import minor_of
from dpu_shared import console
from dpu_shared.errors import UserError

_SECURITY_LABELS = ("pod-security.kubernetes.io/", "security.openshift.io/", "openshift.io/run-level")
"""Prefixes of the labels that decide which pods a namespace admits."""


def main(options: ManifestsOptions) -> int:
    config = load_config(Path(options.filename))
    settings = HostsSettings.from_spec({"hosts": {}} | config["spec"])
    if key := next((each for each in settings.verification_labels if each.startswith(_SECURITY_LABELS)), ""):
        raise UserError(
            f"The label {key} could let the operator run privileged pods in the tenant.",
            "Remove it from spec.hosts.verificationLabels.",
        )
    objects: list[Obj] = []
    if options.only != "permissions":
        objects += map(protected, _settings(options, settings))
    if options.only != "settings":
        objects += consent.objects(settings, options.host_label[0])
    console.show(
        f"# What spec.hosts of {full_name(config)} needs in the tenant.",
        "# Apply it with kubectl's option --server-side. After a conflict, use `dpu-operator hosts prepare` instead.",
    )
    console.show_document("".join(map(as_yaml, objects)))
    return 0


def _settings(options: ManifestsOptions, settings: HostsSettings) -> Iterator[Obj]:
    """Yield the objects of `hosts prepare` that all hosts share. They are root on the hosts, or affect other nodes."""
    minor = minor_of(options.release) if options.release else None
    if options.release and minor is None:
        raise UserError(f"{options.release[:60]!r} is not a release.", "Write it as 4.21 or 4.21.3.")
    pool = tenant_objects.pool()
    yield pool | {"spec": pool["spec"] | {"maxUnavailable": settings.max_unavailable}}
    yield tenant_objects.no_open_vswitch()
    yield tenant_objects.sriov_config({"spec": {}}, keep_firmware_plugin=options.keep_firmware_plugin)
    yield tenant_objects.offload(None)
    yield tenant_objects.attachment()
    if minor and virtual_functions.has_policies(minor):
        yield from virtual_functions.policies(options.host_label)

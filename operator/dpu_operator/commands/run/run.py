"""`dpu-operator run`: starts the operator with the settings from the command line and the environment."""

import contextlib
import os
import re
import resource
from pathlib import Path

from dpu_operator.commands.run.options import RunOptions
from dpu_operator.controller import app
from dpu_operator.controller.metrics_server import Settings
from dpu_operator.kube.budget import MEMORY, MEMORY_VARIABLE, MIB
from dpu_operator.kube.kubeconfig.admin_access import admin_access, admin_namespace
from dpu_operator.model.kinds import DELIVERIES, OPERATOR_CONDITION
from dpu_operator.model.objects import Ref
from dpu_operator.observe.related_images import related_images
from dpu_operator.observe.systemd_tree import load_tree
from dpu_operator.report import logs
from dpu_shared.errors import UserError


def main(options: RunOptions) -> int:
    """Run until SIGTERM. Return 0 after a clean shutdown, and 1 if another operator has taken over."""
    logs.configure(style=options.log_format, verbose=options.verbose)
    _allow_many_connections()
    kubeconfig = options.infra_kubeconfig or os.environ.get("KUBECONFIG")
    context = options.infra_context or ""
    access = admin_access(kubeconfig, context, lasting=True)
    olm = os.environ.get("OPERATOR_CONDITION_NAME")
    return app.run(
        access=access,
        images=related_images(os.environ),
        tree=load_tree(os.environ),
        liveness=options.liveness,
        delivery=DELIVERIES[options.host_configuration],
        metrics=Settings(options.metrics, Path(options.metrics_certificate)) if options.metrics else None,
        olm=Ref(OPERATOR_CONDITION, admin_namespace(kubeconfig, context), olm) if olm else None,
        tenant_memory=_tenant_memory(),
    )


def _tenant_memory() -> int:
    """Return each tenant's memory budget, in bytes."""
    value = os.environ.get(MEMORY_VARIABLE, "").strip()
    if not value:
        return MEMORY
    if not re.fullmatch(r"[1-9][0-9]{0,5}", value):
        raise UserError(
            f"{MEMORY_VARIABLE} is {value!r}, which is not a positive number of MiB.",
            f"Set it to a number without a unit, or remove it for the default of {MEMORY // MIB}.",
        )
    return int(value) * MIB


def _allow_many_connections() -> None:
    """Raise the open-file limit. Each watch is a connection, and the usual 1,024 suffice for only about 40 tenants."""
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    with contextlib.suppress(OSError, ValueError):  # not every system takes "unlimited"
        resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))

"""The operator, which runs in the infra cluster, and the `dpu-operator` command.

Each OVNKubeConfig has a reconcile loop (`reconcile`) with four phases, one package each: `observe` takes a snapshot of
both clusters, `plan` computes the desired objects and conditions from it without any I/O, `apply` writes the
differences, and `report` publishes status, Events and metrics. `app` connects kopf to the `controller`, which owns the
loops. The subcommands in `commands` reuse `observe` and `plan`, so they reach the operator's conclusions.
"""

from dpu_shared import __version__ as __version__

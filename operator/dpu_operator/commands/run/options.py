"""The typed options of `dpu-operator run`."""

from dataclasses import dataclass

from dpu_operator.commands.common.options import InfraOptions


@dataclass(frozen=True, kw_only=True)
class RunOptions(InfraOptions):
    """The options of `run`."""

    host_configuration: str
    log_format: str
    verbose: bool
    liveness: str | None
    metrics: tuple[str, int] | None
    metrics_certificate: str

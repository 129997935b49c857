"""The typed options of `dpu-operator render`."""

from dataclasses import dataclass

from dpu_operator.commands.common.options import Options


@dataclass(frozen=True, kw_only=True)
class RenderOptions(Options):
    """The options of `render`."""

    filename: str | None
    tenant: str | None
    infra: str | None
    host_configuration: str
    output: str
    private_keys: bool | None

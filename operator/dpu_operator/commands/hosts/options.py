"""The typed options of each verb of `dpu-operator hosts`."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Literal

from dpu_operator.commands.common.options import STDIN_IS_TAKEN, Options, ResourceOptions, TenantOptions
from dpu_operator.model.objects import Ref


@dataclass(frozen=True, kw_only=True)
class ListOptions(ResourceOptions):
    """The options of `hosts list`."""

    selector: str | None
    watch: bool
    output: str


@dataclass(frozen=True, kw_only=True)
class ChangeOptions(ResourceOptions):
    """The options of `hosts remove`, which every other change of the hosts has too."""

    dry_run: bool
    yes: bool

    def conflicts(self) -> Iterator[str]:
        yield from super().conflicts()
        if self.filename == "-" and self.prompts:
            yield STDIN_IS_TAKEN

    @property
    def prompts(self) -> bool:
        return not (self.yes or self.dry_run)


@dataclass(frozen=True, kw_only=True)
class PrepareOptions(ChangeOptions):
    """The options of `hosts prepare`."""

    ip_forwarding: bool
    primary_networks: int | None
    print_as: str | None
    """`yaml` or `json` to print the objects instead of applying them."""

    @property
    def prompts(self) -> bool:
        return super().prompts and not self.print_as


@dataclass(frozen=True, kw_only=True)
class MoveOptions(ChangeOptions):
    """The options of `hosts hand-over` and `hosts take-back`."""

    direction: Literal["hand-over", "take-back"]
    hosts: Sequence[str]
    all: bool
    selector: str | None
    max_unavailable: int | None
    timeout: int | None
    allow_stranded: Sequence[str]
    verify: bool | None
    verify_label: Sequence[tuple[str, str]]
    output: str
    debug: bool

    def conflicts(self) -> Iterator[str]:
        yield from super().conflicts()
        if (self.all or self.selector is not None) == bool(self.hosts):
            yield f"a {self.direction} needs either the names of hosts, or --selector, or --all"


@dataclass(frozen=True, kw_only=True)
class WorkloadOptions(TenantOptions):
    """The options of `hosts workload`."""

    workload: Ref
    undo: bool
    dry_run: bool
    yes: bool


@dataclass(frozen=True, kw_only=True)
class ManifestsOptions(Options):
    """The options of `hosts manifests`."""

    filename: Sequence[str]
    release: str | None
    only: str | None
    host_label: tuple[str, str]
    keep_firmware_plugin: bool
    named_hosts: bool

    def conflicts(self) -> Iterator[str]:
        if self.filename.count("-") > 1:
            yield "standard input can be read only once: give -f - once, and separate the resources with ---"


@dataclass(frozen=True, kw_only=True)
class PreviewOptions(ResourceOptions):
    """The options of `hosts preview`."""

    output: str

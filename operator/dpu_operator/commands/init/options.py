"""The typed options of `dpu-operator init`."""

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

from dpu_operator.commands.common.options import InfraOptions


@dataclass(frozen=True, kw_only=True)
class InitOptions(InfraOptions):
    """The options of `init`."""

    pairs: Sequence[tuple[str, str]]
    """Each DPU with its host."""
    namespace: str
    pool: str
    filename: str | None
    timeout: int
    dry_run: bool
    yes: bool
    output: str

    @property
    def path(self) -> Path:
        return Path(self.filename or f"{self.namespace}.yaml")

    def conflicts(self) -> Iterator[str]:
        dpus = Counter(dpu for dpu, _ in self.pairs)
        hosts = Counter(host for _, host in self.pairs)
        for name, count in (*dpus.items(), *hosts.items()):
            if count > 1:
                yield f"{name} is in {count} pairs, but each DPU has one host, and each host one DPU"
        if self.filename == "-":
            yield "-f needs the name of a file: use --dry-run to print the OVNKubeConfig"

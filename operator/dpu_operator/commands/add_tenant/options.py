"""The typed options of `dpu-operator add-tenant`."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from dpu_operator.commands.common.options import STDIN_IS_TAKEN, InfraOptions, TenantOptions


@dataclass(frozen=True, kw_only=True)
class SetupOptions(InfraOptions, TenantOptions):
    """The options of `add-tenant`."""

    filename: str
    server: str | None
    certificate_authority: str | None
    admit: Sequence[str]
    remove_host: Sequence[str]
    shut_out: Sequence[str]
    revoke: bool
    rebuilt: bool
    grant_consent: bool
    named_hosts: bool
    renewal: str | None
    dpu_credential: str | None
    days: int | None
    dry_run: bool
    yes: bool
    output: str

    def conflicts(self) -> Iterator[str]:
        yield from super().conflicts()
        if self.filename == "-" and not (self.yes or self.dry_run):
            yield STDIN_IS_TAKEN
        if self.named_hosts and not self.grant_consent:
            yield "--named-hosts limits the consent, so it needs --grant-consent"

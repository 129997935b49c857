"""The confirmation prompt of the commands that change a cluster."""

import sys

from dpu_shared import console
from dpu_shared.errors import UserError


def require_confirmation(question: str, *, yes: bool) -> None:
    """Prompt, unless `yes` is set. Raise a UserError if the user declines, or if there is no terminal."""
    if yes:
        return
    if not sys.stdin.isatty():
        raise UserError("Nothing was changed, because there is no terminal to confirm on.", "Add --yes in a script.")
    if not console.confirm(question):
        raise UserError("Nothing was changed, because you did not confirm.", "Use --yes to skip the prompt.")


def is_unattended(*, yes: bool) -> bool:
    """Return whether to skip the prompt of a command that has always done so without a terminal."""
    return yes or not sys.stdin.isatty()

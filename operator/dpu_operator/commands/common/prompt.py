"""The confirmation prompt of the commands that change a cluster."""

import argparse
import sys

from dpu_shared import console
from dpu_shared.errors import UserError


def require_confirmation(arguments: argparse.Namespace, question: str) -> None:
    """Prompt on a terminal, unless --yes was given. Raise a UserError if the user declines."""
    if sys.stdin.isatty() and not arguments.yes and not console.confirm(question):
        raise UserError("Nothing was changed, because you did not confirm.", "Use --yes to skip the prompt.")

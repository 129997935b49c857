"""Quoting for the commands that messages suggest, which an administrator pastes into a shell."""

import shlex

from dpu_shared.safe_text import CONTROL

PLACEHOLDER = "INVALID_VALUE"
VALUE_LIMIT = 512
"""Characters. The longest valid value is a label with its key, which has 381."""
ADD_TENANT = "`dpu-operator add-tenant -f FILE --tenant-kubeconfig ADMIN`"
"""The command that replaces a tenant's tokens and CA."""
NO_FINALIZERS = shlex.quote('{"metadata":{"finalizers":null}}')
"""The merge patch that removes all finalizers."""


def quoted(value: object) -> str:
    """Return a value as one shell word. Names that Kubernetes accepts are unchanged.

    Use it for every value in a suggested command. A placeholder replaces what quotes can't make safe: a leading hyphen
    would make it an option such as `--server`, a backtick would seem to end the command within its message, and
    control characters are escaped before anyone sees them.
    """
    text = str(value)
    if text.startswith("-") or "`" in text or len(text) > VALUE_LIMIT or CONTROL.search(text):
        return PLACEHOLDER
    return shlex.quote(text)

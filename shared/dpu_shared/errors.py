"""User-facing errors, each with a message and a hint.

The rule for `except`: blame the user's input only after checking it, or for an exception of the call that parses it.
Any other exception is a bug. Let it propagate, or convert it to an `InternalError` if it could quote a credential.

`--debug` prints an exception that `raise … from None` hides, but only as an `outline`, which has no message.
"""

import os
from typing import TypeVar

_Error = TypeVar("_Error", bound=BaseException)
_ORIGIN = "_origin_outline"


class UserError(Exception):
    """An error that the user can fix. It is shown without a traceback.

    Args:
        message: what is wrong, ending with a period.
        hint: how to fix it, ending with a period.

    """

    def __init__(self, message: str, hint: str) -> None:
        super().__init__(message, hint)
        self.message = message
        self.hint = hint

    def __str__(self) -> str:
        return f"{self.message} {self.hint}"


class InternalError(UserError):
    """A bug in code that handles credentials. It is reported like a UserError, without the original's message."""

    @classmethod
    def replacing(cls, original: Exception, activity: str) -> "InternalError":
        """Return the error for an unexpected exception. `activity` is a phrase such as "loading the kubeconfig"."""
        return cls(
            f"Internal error while {activity} ({_summarize(original)}).",
            "Please report this bug, with the output of `dpu-operator --debug COMMAND` or the operator's log.",
        )


def with_origin(error: _Error, original: BaseException) -> _Error:
    """Record the outline of an exception that can't be chained, because it refers to credentials. Return `error`."""
    setattr(error, _ORIGIN, outline(original))
    return error


def outline(error: BaseException) -> list[str]:
    """Return the frames and types of an exception and of all that led to it, oldest first and without messages."""
    import traceback  # noqa: PLC0415 - importing it slows down the agent's start

    lines: list[str] = []
    for each in reversed(_chain(error)):
        lines += getattr(each, _ORIGIN, [])
        for frame, number in traceback.walk_tb(each.__traceback__):
            lines.append(f'  File "{frame.f_code.co_filename}", line {number}, in {frame.f_code.co_name}')
        lines.append(_summarize(each))
    return lines


def hidden_origin(error: BaseException) -> list[str]:
    """Return the outline of the exceptions that led to this one, but that Python's traceback omits."""
    lines: list[str] = []
    for each in _chain(error):
        lines = [*getattr(each, _ORIGIN, []), *lines]
        if each.__suppress_context__ and each.__context__ and not each.__cause__:
            return outline(each.__context__) + lines
    return lines


def _chain(error: BaseException) -> list[BaseException]:
    chain = [error]
    while (earlier := chain[-1].__cause__ or chain[-1].__context__) and earlier not in chain:
        chain.append(earlier)
    return chain


def _summarize(error: BaseException) -> str:
    """Return the exception's type, with a detail that comes from code or the system and never from the input."""
    kind = type(error)
    detail = None
    if isinstance(error, AttributeError | NameError | ImportError):
        detail = error.name
    elif kind.__module__ == "ssl":
        detail = getattr(error, "reason", None)  # a constant of OpenSSL, such as EE_KEY_TOO_SMALL
    elif isinstance(error, OSError) and kind.__module__ == "builtins" and isinstance(error.errno, int):
        detail = os.strerror(error.errno)
    name = f"{kind.__module__}.{kind.__qualname__}".removeprefix("builtins.")
    return f"{name}: {detail}" if detail else name

"""User-facing errors, each with a message and a hint."""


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

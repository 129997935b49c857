"""How a lookup fails."""


class RegistryError(Exception):
    """A registry could not be asked, or its answer is no good.

    Args:
        message: a phrase without a full stop, such as `there is no such tag (HTTP 404)`. Nothing of a credential is in it.

    """

    def __init__(self, message: str) -> None:
        super().__init__(message)
        self.message = message


class NoSuchImageError(RegistryError):
    """The registry was asked, and does not have the image."""


class NoAnswerError(RegistryError):
    """The registry has not answered what was asked: it can't be reached, fails, or wants to be asked later.

    Args:
        message: see RegistryError.
        retry_after: seconds of the registry's Retry-After header; 0 if there is none.

    """

    def __init__(self, message: str, retry_after: float = 0.0) -> None:
        super().__init__(message)
        self.retry_after = retry_after

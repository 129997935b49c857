"""The errors of a registry lookup."""


class RegistryError(Exception):
    """A request to a registry failed, or its response is invalid.

    Args:
        message: a phrase without a full stop, such as `there is no such tag (HTTP 404)`. It never contains credentials.

    """

    def __init__(self, message: str) -> None:
        super().__init__(message)
        self.message = message


class NoSuchImageError(RegistryError):
    """The registry does not have the image."""


class RegistryUnavailableError(RegistryError):
    """The registry is unreachable, returns a server error, or limits the request rate.

    Args:
        message: a phrase without a full stop or credentials.
        retry_after: seconds of the registry's Retry-After header; 0 if there is none.

    """

    def __init__(self, message: str, retry_after: float = 0.0) -> None:
        super().__init__(message)
        self.retry_after = retry_after

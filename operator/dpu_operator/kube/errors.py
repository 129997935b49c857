"""The two ways a request fails: the server returned an error, or there was no usable response."""

from collections.abc import Mapping

NAMESPACES = "namespaces"


class ClusterError(Exception):
    """A failed request. `message` contains no credential and is safe to show.

    It never has a cause or a context, because the HTTP library's exceptions contain request headers.
    """

    def __init__(self, message: str) -> None:
        super().__init__(message)
        self.message = message


class ApiError(ClusterError):
    """The API server returned an error.

    Args:
        status: the HTTP status code.
        reason: the Status object's reason (`NotFound`, `Conflict`, …), or else the HTTP reason.
        message: the Status object's message, on one line and truncated.
        retry_after: seconds to wait before a retry, if the server specified them.
        details_kind: the resource type in the Status object's details, or an empty string.
        causes: the messages of the causes in those details, by their reason, such as `DisruptionBudget`.

    """

    def __init__(
        self,
        status: int,
        reason: str,
        message: str,
        *,
        retry_after: float | None = None,
        details_kind: str = "",
        causes: Mapping[str, str] | None = None,
    ) -> None:
        super().__init__(message)
        self.status = status
        self.reason = reason
        self.retry_after = retry_after
        self.details_kind = details_kind
        self.causes = causes or {}

    def __str__(self) -> str:
        return f"HTTP {self.status} {self.reason}: {self.message}"

    @property
    def not_found(self) -> bool:
        return self.status == 404

    @property
    def conflict(self) -> bool:
        return self.status == 409

    @property
    def unknown_field(self) -> bool:
        """Whether the server is too old for a field selector (kubernetes, pkg/apis/core/v1/conversion.go)."""
        return self.status == 400 and "field label not supported" in self.message

    @property
    def namespace_missing(self) -> bool:
        """Whether the 404 is about the namespace, not about the requested object."""
        return self.status == 404 and self.details_kind == NAMESPACES


class Unreachable(ClusterError):  # noqa: N818 - reads better as a state where it is handled
    """There was no usable response: no connection, a TLS failure, a timeout, or not a Kubernetes API.

    Args:
        message: a short phrase without a full stop, such as `connection refused` or `timed out after 10 s`.
        sent: whether the request may have reached the server. The result of a write is then unknown, and the object
            must be read again.
        untrusted: whether the server's certificate could not be verified.

    """

    def __init__(self, message: str, *, sent: bool = False, untrusted: bool = False) -> None:
        super().__init__(message)
        self.sent = sent
        self.untrusted = untrusted


class StreamCut(Unreachable):
    """A watch's connection was closed, by either side or a middlebox. The data received so far is still valid."""

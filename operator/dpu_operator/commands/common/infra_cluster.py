"""What all commands say when a cluster does not do what they ask of it."""

from collections.abc import Iterator
from contextlib import contextmanager

from dpu_operator.kube.access import Access
from dpu_operator.kube.client import ApiError, ClusterError
from dpu_shared.errors import UserError


class AwayError(UserError):
    """A cluster does not answer now."""


@contextmanager
def asked(access: Access, rights: str, *, which: str = "infra") -> Iterator[None]:
    """Requests to the infra cluster, or to another one, whose failure is told in two sentences.

    Args:
        access: names the server.
        rights: what the account needs for them, as `list nodes`.
        which: cluster it is.

    """
    try:
        yield
    except ApiError as error:
        if error.status == 401:
            problem = f"The {which} cluster at {access.host} does not accept this credential (HTTP 401)."
            raise UserError(problem, "Log in again, or name another kubeconfig or --context.") from None
        if error.status == 429 or error.status >= 500:
            raise AwayError(
                f"The {which} cluster at {access.host} can't handle the request now: {error}.",
                "Try again when its API server has recovered.",
            ) from None
        raise UserError(
            f"The {which} cluster at {access.host} refuses: {error}.",
            f"Use the account of an administrator, or one that may {rights}.",
        ) from None
    except ClusterError as error:
        raise AwayError(
            f"The {which} cluster at {access.host} does not answer: {error}.",
            "See whether `kubectl get nodes` works from here with the same kubeconfig.",
        ) from None

"""Converts failed API requests into errors for the user."""

from collections.abc import Iterator
from contextlib import contextmanager

from dpu_operator.kube.access import Access
from dpu_operator.kube.client import ApiError, ClusterError
from dpu_shared.errors import UserError


class ClusterUnreachableError(UserError):
    """A cluster is temporarily unavailable."""


class LoginError(ClusterUnreachableError):
    """A cluster is unavailable until the administrator logs in again."""


@contextmanager
def user_errors(access: Access, permissions: str, *, which: str = "infra") -> Iterator[None]:
    """Convert API and connection errors in this block into a UserError with a remedy.

    Args:
        access: identifies the server.
        permissions: the permissions that the requests need, such as `list nodes`.
        which: the name of the cluster in messages.

    """
    try:
        yield
    except ApiError as error:
        if error.status == 401:
            problem = f"The {which} cluster at {access.host} does not accept this credential (HTTP 401)."
            if access.login and access.login.problem:
                problem += f" {access.login.problem}"
            raise LoginError(problem, "Log in again, or name another kubeconfig or context.") from None
        if error.status == 429 or error.status >= 500:
            raise ClusterUnreachableError(
                f"The {which} cluster at {access.host} can't handle the request now: {error}.",
                "Try again when its API server has recovered.",
            ) from None
        raise UserError(
            f"The {which} cluster at {access.host} rejected the request: {error}.",
            f"Use the account of an administrator, or one that may {permissions}.",
        ) from None
    except ClusterError as error:
        raise ClusterUnreachableError(
            f"The {which} cluster at {access.host} is unreachable: {error}.",
            "Check whether `kubectl get nodes` works from here with the same kubeconfig.",
        ) from None

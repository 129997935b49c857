"""Authorizes readers of the metrics with a TokenReview and a SubjectAccessReview, as kube-rbac-proxy does."""

import asyncio
import enum
import hashlib
import logging
from collections import OrderedDict

from dpu_operator.kube.access import Access
from dpu_operator.kube.client import Cluster
from dpu_operator.kube.errors import ApiError, ClusterError
from dpu_operator.model.kinds import SUBJECT_ACCESS_REVIEW, TOKEN_REVIEW, Kind, Obj

logger = logging.getLogger(__name__)

LIFE = 60.0
"""Seconds that a result is cached. A revoked token keeps working for this long."""
REMEMBERED = 100
"""Maximum number of cached results. The oldest is evicted first."""
AT_ONCE = 4
"""Maximum number of concurrent reviews."""


class CallerVerdict(enum.IntEnum):
    """The result of a check, as an HTTP status."""

    ALLOWED = 200
    UNAUTHENTICATED = 401
    FORBIDDEN = 403
    UNKNOWN = 503


class Callers:
    """Checks who may read one path.

    Args:
        access: the API server. It gets its own client, so that unauthenticated callers can't delay reconciliation.
        path: the nonResourceURL to authorize.

    """

    def __init__(self, access: Access, path: str) -> None:
        self._cluster = Cluster(access)
        self._path = path
        self._slots = asyncio.Semaphore(AT_ONCE)
        self._cache: OrderedDict[bytes, tuple[CallerVerdict, float]] = OrderedDict()
        self._failing = False

    async def close(self) -> None:
        await self._cluster.close()

    async def check(self, token: str) -> CallerVerdict:
        """Return whether the bearer of this token may read the path."""
        if not token.isascii():
            return CallerVerdict.UNAUTHENTICATED  # not a valid token, and it may not be encodable as JSON
        key = hashlib.sha256(token.encode()).digest()  # a token itself is never kept
        now = asyncio.get_running_loop().time()
        verdict, until = self._cache.get(key, (CallerVerdict.UNKNOWN, 0.0))
        if until > now:
            return verdict
        try:
            async with self._slots:
                verdict = await self._authorize(token)
        except ClusterError as error:
            self._log_failure(error)
            return CallerVerdict.UNKNOWN
        self._failing = False
        self._cache[key] = verdict, now + LIFE
        while len(self._cache) > REMEMBERED:
            self._cache.popitem(last=False)
        return verdict

    async def _authorize(self, token: str) -> CallerVerdict:
        authentication = await self._review(TOKEN_REVIEW, {"token": token})
        if authentication.get("authenticated") is not True:
            return CallerVerdict.UNAUTHENTICATED
        user = authentication.get("user") or {}
        subject = {
            "user": user.get("username"),
            **{key: user[key] for key in ("uid", "groups", "extra") if key in user},
        }
        wanted = {"nonResourceAttributes": {"path": self._path, "verb": "get"}}
        allowed = (await self._review(SUBJECT_ACCESS_REVIEW, subject | wanted)).get("allowed")
        return CallerVerdict.ALLOWED if allowed is True else CallerVerdict.FORBIDDEN

    async def _review(self, kind: Kind, spec: Obj) -> Obj:
        response = await self._cluster.create(
            kind, None, {"apiVersion": kind.api_version, "kind": kind.kind, "metadata": {}, "spec": spec}
        )
        status = response.get("status")
        return status if isinstance(status, dict) else {}

    def _log_failure(self, error: ClusterError) -> None:
        """Log only the first failure. Omit the server's message, which may echo the token."""
        if not self._failing:
            why = f"HTTP {error.status} {error.reason}" if isinstance(error, ApiError) else error.message
            logger.warning(
                "Requests for %s are rejected: the API server can't verify their tokens (%s). Callers may try again.",
                self._path, why,
            )  # fmt: skip
        self._failing = True

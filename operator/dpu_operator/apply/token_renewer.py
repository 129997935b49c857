"""Renews the tokens in a resource's Secrets, beside its reconcile loop.

A renewal requests a token, tests it, and stores it with one write. The old token stays valid, so the operator can be
killed at any point. The write has a precondition, so it never replaces what an administrator has just stored.
"""

import base64
import dataclasses
import datetime as dt
import logging
from collections.abc import Callable, Mapping, Sequence
from functools import partial

from dpu_operator.kube.access import Access
from dpu_operator.kube.budget import TenantBudget
from dpu_operator.kube.client import ApiError, Cluster, ClusterError
from dpu_operator.kube.kubeconfig.certificates import checked_token, token_claims
from dpu_operator.kube.kubeconfig.vetting import vet
from dpu_operator.kube.permissions import is_granted
from dpu_operator.kube.worker import Worker
from dpu_operator.model.fields import text_at
from dpu_operator.model.kinds import Obj
from dpu_operator.model.objects import RENEWAL_ANNOTATION, Ref, ref_of
from dpu_operator.model.planned import Renewal
from dpu_operator.observe.credentials import KEY
from dpu_operator.plan.tenant.token_renewal import DISABLED, ENABLED
from dpu_operator.plan.tenant_permissions import request_token
from dpu_shared.errors import UserError

logger = logging.getLogger(__name__)

FIRST_RETRY = dt.timedelta(seconds=5)
RETRY_CAP = dt.timedelta(minutes=5)
PAUSE = dt.timedelta(hours=1)
"""The time between two writes to a Secret, and between checks whether the tenant has started to permit renewals."""
SHORTEST_LIFETIME = dt.timedelta(minutes=10)
"""The API server's minimum (kubernetes pkg/apis/authentication/validation, MinTokenAgeSec)."""

_RESTORED = (
    "Another writer has put the old token back. Stop it from syncing the Secret's data, or annotate the Secret with "
    f"{RENEWAL_ANNOTATION}={DISABLED}."
)


@dataclasses.dataclass(slots=True)
class _Attempts:
    """The history of one Secret's renewals."""

    content: str = dataclasses.field(repr=False)
    """The kubeconfig that the last attempt was for."""
    written: str = dataclasses.field(default="", repr=False)
    """The kubeconfig that has replaced it."""
    not_before: dt.datetime | None = None
    failures: int = 0
    problem: str = ""
    """What to report for as long as the Secret has `content`."""


class TokenRenewer(Worker):
    """Executes the renewals of one resource's plans, one at a time.

    Args:
        infra: the API server that has the Secrets.
        clock: returns the time.
        wrote: called with a Secret after its write.
        on_change: called after each attempt.

    """

    def __init__(
        self,
        infra: Cluster,
        *,
        clock: Callable[[], dt.datetime],
        wrote: Callable[[Ref, Obj | None], None],
        on_change: Callable[[], None],
    ) -> None:
        super().__init__()
        self._infra = infra
        self._clock = clock
        self._wrote = wrote
        self._on_change = on_change
        self._attempts: dict[Ref, _Attempts] = {}
        self.retry_at: dt.datetime | None = None
        """When a renewal that was offered too early should be offered again."""

    def problems(self, live: Mapping[Ref, Obj]) -> dict[str, str]:
        """Return why the tokens that the Secrets in `live` have now are not renewed, by the Secret's name."""
        return {
            secret.name: attempts.problem
            for secret, attempts in self._attempts.items()
            if attempts.problem and attempts.content == text_at(live.get(secret), "data", KEY)
        }

    def offer(self, renewals: Sequence[Renewal], tenant: Cluster | None) -> None:
        """Start the first renewal that need not wait, unless one is running. `tenant` must be the resource's tenant."""
        self.retry_at = None
        if tenant is None or self.tasks:
            return
        for renewal in renewals:
            attempts = self._history(renewal.secret)
            if attempts.not_before is None or attempts.not_before <= self._clock():
                self._start("token renewal", partial(self._attempt, renewal, attempts, tenant))
                return
            self.retry_at = min(self.retry_at or attempts.not_before, attempts.not_before)

    def _history(self, secret: Obj) -> _Attempts:
        """Return the attempts for the Secret's token. Only a kubeconfig from another writer ends a pause."""
        ref = ref_of(secret)
        content = text_at(secret, "data", KEY)
        known = self._attempts.get(ref)
        if known is None or content != known.content:
            pause = known.not_before if known and content == known.written else None
            self._attempts[ref] = _Attempts(content, not_before=pause)
        return self._attempts[ref]

    async def _attempt(self, renewal: Renewal, attempts: _Attempts, tenant: Cluster) -> None:
        secret = ref_of(renewal.secret)
        lifetime = max(renewal.lifetime, SHORTEST_LIFETIME)
        # Set first, so that even a bug can't cause a busy loop.
        attempts.not_before = self._clock() + min(PAUSE, lifetime / 10)
        try:
            if await _is_permitted(renewal, tenant):
                attempts.written = await _renewed(renewal.account, attempts.content, lifetime, tenant)
                self._wrote(secret, await self._store(renewal.secret, attempts.written))
                attempts.problem = _RESTORED
                logger.info("%s: The token of %s has been renewed.", secret, renewal.account.name)
        except (UserError, ClusterError) as error:
            if attempts.failures:  # a single failure may be a lost connection, or a conflict
                attempts.problem = _describe(error)
            delay = min(FIRST_RETRY * 2 ** min(attempts.failures, 10), RETRY_CAP, lifetime / 20)
            attempts.failures += 1
            attempts.not_before = self._clock() + delay
            logger.warning("%s: The token could not be renewed. %s", secret, _describe(error))
        finally:
            self._on_change()

    async def _store(self, secret: Obj, content: str) -> Obj:
        version = secret["metadata"]["resourceVersion"]
        metadata = {"resourceVersion": version, "annotations": {RENEWAL_ANNOTATION: ENABLED}}
        try:
            return await self._infra.merge_patch(ref_of(secret), {"metadata": metadata, "data": {KEY: content}})
        except ClusterError as error:
            # The server's message may quote the Secret.
            why = f"HTTP {error.status} {error.reason}" if isinstance(error, ApiError) else str(error)
        raise UserError(
            f"The Secret could not be written ({why}).",
            "Check that it is not immutable, and that the operator's admission policy is that of this release.",
        )


async def _is_permitted(renewal: Renewal, tenant: Cluster) -> bool:
    """Return whether the tenant lets the operator request the token. Those that earlier releases set up do not.

    Raises:
        UserError: it does not, although the Secret's annotation says so.

    """
    try:
        permitted = await is_granted(tenant, request_token(renewal.account))
    except ClusterError:
        if renewal.expected:
            raise
        return False
    if renewal.expected and not permitted:
        raise UserError(
            f"The operator's account may not request tokens for {renewal.account.name}.",
            "Run `dpu-operator add-tenant` again, or apply the output of `dpu-operator tenant-rbac` to the tenant.",
        )
    return permitted


async def _renewed(account: Ref, content: str, lifetime: dt.timedelta, tenant: Cluster) -> str:
    """Return the base64-encoded kubeconfig with a new, tested token. All other bytes stay the same.

    Raises:
        UserError: the new token must not replace the old one.

    """
    kubeconfig = base64.b64decode(content)
    old = vet(kubeconfig)
    token, _ = await tenant.create_token(account, seconds=int(lifetime.total_seconds()))
    try:
        kubeconfig = kubeconfig.replace(old.token.encode(), checked_token(token).encode())
    except UserError:
        raise UserError("The tenant's API server has returned no valid token.", "Check its log.") from None
    new = vet(kubeconfig)
    if new.token != token:
        raise UserError("The kubeconfig has its token on several lines.", "Write the token on one line.")
    # Otherwise the tenant's token could end up at another cluster's address, or undo a revocation.
    if _account_uid(new) != _account_uid(old):
        raise UserError(
            f"Its account {account.name} has been recreated, or is another cluster's.",
            "Run `dpu-operator add-tenant` again.",
        )
    if not (new.expires and old.expires and new.expires > old.expires):
        raise UserError(
            "A new token would not last longer.", "Check the tenant's clock, and its limit for the lifetime of tokens."
        )
    # The DPUs' address of the tenant may be unreachable from here, so both tokens are tested at the operator's.
    access = dataclasses.replace(tenant.access, token=token, client_cert_pem="", client_key_pem="")
    async with Cluster(access, budget=TenantBudget()) as client:
        await is_granted(client, request_token(account))
    return base64.b64encode(kubeconfig).decode()


def _account_uid(access: Access) -> str:
    return text_at(token_claims(access.token), "kubernetes.io", "serviceaccount", "uid")


def _describe(error: UserError | ClusterError) -> str:
    if isinstance(error, UserError):
        return f"{error.message} {error.hint}"
    return f"The tenant did not issue a working token ({str(error).rstrip('.')}). The operator will retry."

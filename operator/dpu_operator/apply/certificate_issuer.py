"""Has the tenant sign the DPUs' certificate requests, beside a resource's reconcile loop.

The request, the certificate and the last error are on the DPU's Node, so the operator can be killed at any point.
"""

import asyncio
import base64
import contextlib
import dataclasses
import datetime as dt
import logging
from collections.abc import Callable, Iterable
from functools import partial

from dpu_operator.kube.access import Access
from dpu_operator.kube.client import ApiError, Cluster, ClusterError
from dpu_operator.kube.concurrency import AT_ONCE
from dpu_operator.kube.worker import Worker
from dpu_operator.model.fields import condition, text_at
from dpu_operator.model.kinds import NODE, SIGNING_REQUEST, Obj
from dpu_operator.model.objects import Ref, ref_of
from dpu_operator.model.planned import CertificateOrder
from dpu_operator.plan.ovnkube.bootstrap_kubeconfig import GROUPS, node_user
from dpu_operator.plan.ovnkube.node_certificates import ERROR_LIMIT, is_issued, signing_request
from dpu_shared.errors import UserError
from dpu_shared.node_certificate import ERROR, ISSUED

logger = logging.getLogger(__name__)

PAUSE = 10.0
"""Seconds between two attempts for one DPU, however often it changes its request."""
POLLS = (0.1, 0.2, 0.5, 1.0, 3.0)
"""Seconds before each read of a request that the tenant has not signed yet."""


class CertificateIssuer(Worker):
    """Runs a task for each DPU with an order. `connect` returns a new client for the tenant."""

    def __init__(self, infra: Cluster, connect: Callable[[Access], Cluster], clock: Callable[[], dt.datetime]) -> None:
        super().__init__()
        self._infra = infra
        self._connect = connect
        self._clock = clock
        self._orders: dict[str, tuple[CertificateOrder, Access]] = {}
        self._slots = asyncio.Semaphore(AT_ONCE)

    def offer(self, orders: Iterable[CertificateOrder], access: Access | None) -> None:
        """Replace the orders. `access` is the account that may impersonate the hosts' kubelets."""
        self._orders = {order.dpu: (order, access) for order in orders} if access else {}
        for dpu in self._orders:
            self._start(f"certificate of {dpu}", partial(self._serve, dpu))

    async def _serve(self, dpu: str) -> None:
        while True:
            async with self._slots:
                if dpu not in self._orders:
                    return
                try:
                    await self._attempt(*self._orders[dpu])
                except ClusterError as error:
                    logger.warning("%s: The response to its certificate request could not be written: %s", dpu, error)
                except Exception:
                    logger.exception("%s: Its certificate request has failed. Please report this bug.", dpu)
            await asyncio.sleep(PAUSE)

    async def _attempt(self, order: CertificateOrder, access: Access) -> None:
        certificate = problem = ""
        try:
            certificate = await self._obtain(order, access)
            logger.info("%s: The tenant has signed its certificate for %s.", order.dpu, order.host)
        except UserError as error:
            problem = f"{error.message} {error.hint}"[:ERROR_LIMIT]
        if certificate or problem != order.error:
            annotations = {ISSUED: certificate, ERROR: problem}
            await self._infra.merge_patch(Ref(NODE, None, order.dpu), {"metadata": {"annotations": annotations}})

    async def _obtain(self, order: CertificateOrder, access: Access) -> str:
        wanted = signing_request(order, self._clock())
        as_kubelet = dataclasses.replace(access, as_user=node_user(order.host), as_groups=GROUPS)
        try:
            async with self._connect(as_kubelet) as tenant:
                encoded = await _submit(tenant, wanted)
        except ClusterError as error:
            raise UserError(
                f"The tenant did not accept the request ({str(error)[:300].rstrip('.')}).",
                "See the condition TenantCredentialsValid.",
            ) from None
        with contextlib.suppress(ValueError):
            if is_issued(certificate := base64.b64decode(encoded).decode("ascii"), order.request, self._clock()):
                return certificate
        raise UserError(f"{ref_of(wanted)} has no valid certificate for it.", "Check the tenant's clock and signer.")


async def _submit(tenant: Cluster, wanted: Obj) -> str:
    """Create the request unless an earlier attempt has, and return its base64-encoded certificate."""
    ref = ref_of(wanted)
    try:
        await tenant.create(SIGNING_REQUEST, None, wanted)
    except ApiError as error:
        if error.status != 409:
            raise
    for delay in POLLS:
        await asyncio.sleep(delay)
        found = await tenant.get(ref)
        if certificate := text_at(found, "status", "certificate"):
            return certificate
        if denial := condition(found, "Denied") or condition(found, "Failed"):
            why = text_at(denial, "message")[:300].rstrip(".")
            raise UserError(f"The tenant has denied {ref} ({why}).", "Correct the cause, and delete that object.")
    raise UserError(f"The tenant has not signed {ref}.", "Check its pods in namespace openshift-network-node-identity.")

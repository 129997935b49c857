"""Repeats a command's request with a renewed credential, or after the delay that the server has specified.

The rules for Retry-After are those of client-go's rest/with_retry.go, with a limit on the total delay.
"""

from asyncio import sleep
from collections.abc import Awaitable, Callable
from typing import TypeVar

from dpu_operator.kube.access import Access
from dpu_operator.kube.errors import ApiError

MAX_RETRIES = 10
MAX_DELAY = 300.0
"""Seconds that one request may spend waiting for retries."""
MAX_UNTRUSTED_DELAY = 10.0
"""The same with a kubeconfig from a tenant's Secret, so that one tenant can't stall a command that reads all."""

T = TypeVar("T")


async def send_with_retries(access: Access, send: Callable[[], Awaitable[T]]) -> T:
    """Send a request. If `access` allows it, repeat it after a 429 or 5xx with Retry-After."""
    remaining = MAX_DELAY if access.trusted else MAX_UNTRUSTED_DELAY
    for _ in range(MAX_RETRIES if access.retries else 0):
        try:
            return await send_logged_in(access, send)
        except ApiError as error:
            delay = error.retry_after if error.status == 429 or error.status >= 500 else None
            if delay is None or delay > remaining:
                raise
        remaining -= delay
        await sleep(delay)
    return await send_logged_in(access, send)


async def send_logged_in(access: Access, send: Callable[[], Awaitable[T]]) -> T:
    """Send a request. After a 401, repeat it once if the credential can be renewed."""
    if access.login:
        credential = await access.login.current()
        try:
            return await send()
        except ApiError as error:
            if error.status != 401 or not await access.login.renew(credential):
                raise
    return await send()

"""The floor of `dpu-operator status`: repeats its recorded requests in eight threads, and only parses the responses.

    python -m tools.bench.status_floor < JSON

The input lists the clusters, the infra cluster first. Like the command, it opens one connection to each tenant, imports
the HTTP client and the kubeconfig loader, and collects no garbage. Unlike the command, it knows all requests in
advance.
"""

import gc
import http.client
import importlib
import json
import ssl
import sys
from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from typing import TypedDict

from dpu_shared.tls import client_context

THREADS = 8
LIBRARIES = ("aiohttp", "kubernetes.config.kube_config")


class Recording(TypedDict):
    """One cluster's address and credential, and the path and status of each request to it."""

    host: str
    ca: str
    pair: str
    token: str
    requests: list[tuple[str, int]]


def replay(infra: Recording, *tenants: Recording) -> None:
    """Send every request once. Raise an error if its status differs, because a denial would be quicker than a list."""
    infra_tls = _tls(infra)
    remaining = iter(infra["requests"])  # shared by the threads
    with ThreadPoolExecutor(THREADS) as threads:
        jobs = [threads.submit(_send, infra, infra_tls, remaining) for _ in range(THREADS)]
        jobs += [threads.submit(_send, tenant, _tls(tenant), tenant["requests"]) for tenant in tenants]
    for job in jobs:
        job.result()


def _tls(cluster: Recording) -> ssl.SSLContext:
    return client_context(cluster["ca"], cluster["pair"])


def _send(cluster: Recording, tls: ssl.SSLContext, requests: Iterable[tuple[str, int]]) -> None:
    headers = {"Accept": "application/json"}
    if cluster["token"]:
        headers["Authorization"] = f"Bearer {cluster['token']}"
    with closing(http.client.HTTPSConnection(cluster["host"], context=tls, timeout=60)) as connection:
        for path, status in requests:
            connection.request("GET", path, headers=headers)
            response = connection.getresponse()
            body = response.read()
            if response.status != status:
                raise RuntimeError(f"GET {path} returned {response.status}, but {status} when it was recorded")
            if status == http.client.OK:
                json.loads(body)


def main() -> None:
    gc.disable()
    for name in LIBRARIES:
        importlib.import_module(name)
    replay(*json.load(sys.stdin))
    gc.freeze()


if __name__ == "__main__":
    main()

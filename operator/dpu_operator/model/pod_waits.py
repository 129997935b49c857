"""The tenant's pods that wait for their DPU, and the finished ones that may be in their way."""

from typing import NamedTuple


class StuckPod(NamedTuple):
    """A pod that should have started by now, and whose DPU does not connect it."""

    host: str
    namespace: str
    name: str
    workload: str
    """The same for all pods that one mistake in the tenant would affect."""
    lacks_default_network: bool
    """False if it waits only for an additional network."""


class FinishedPod(NamedTuple):
    """A pod that has ended, but was not disconnected from its DPU."""

    host: str
    namespace: str
    name: str
    uid: str
    claims_function: bool
    """Whether it still names a virtual function, which ovnkube then tries to connect at each start."""
    is_disposable: bool
    """Whether the kubelet has rejected it, its controller replaces it, and it has no logs or result to read."""


class ListGap(NamedTuple):
    """The list of the tenant's starting pods is too large or forbidden, so a pod's absence proves nothing."""

    is_forbidden: bool = False
    listed_hosts: frozenset[str] = frozenset()
    """The hosts whose stuck pods are known anyway, from lists of their own."""

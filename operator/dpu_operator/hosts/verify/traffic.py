"""Runs the pods of a verification in a temporary namespace of the tenant."""

import asyncio
import contextlib
import dataclasses
import datetime as dt
import json
import secrets
from collections.abc import AsyncIterator, Callable, Collection, Sequence
from importlib import resources

from dpu_operator.hosts.verify import policies, probe_objects
from dpu_operator.hosts.verify.admission import POLL_SECONDS, RejectedError, create
from dpu_operator.hosts.verify.diagnosis import TrafficResults
from dpu_operator.hosts.verify.probe_objects import HOST_SERVER, PEER_SERVER, WORKER_SERVER, Participants
from dpu_operator.kube.client import ApiError, Cluster, ClusterError
from dpu_operator.model.fields import creation_time, dig, list_at, name_of, parse_time, text_at
from dpu_operator.model.kinds import EVENT, NAMESPACE, NETWORK_POLICY, POD, SERVICE, SERVICE_ACCOUNT, Obj
from dpu_operator.model.objects import Ref
from dpu_operator.plan.delivery.pool_state import quotable
from dpu_operator.plan.maintenance.pods import has_ended
from dpu_shared import console


@contextlib.asynccontextmanager
async def temporary_namespace(tenant: Cluster, layout: Participants) -> AsyncIterator[str]:
    """Create a namespace, and delete it after the block, also if the block is cancelled."""
    await _delete_abandoned(tenant)
    # The name is chosen here, so that the namespace can be deleted even if the response to its creation is lost.
    name = probe_objects.NAMESPACE_PREFIX + secrets.token_hex(4)
    try:
        await create(tenant, NAMESPACE, None, probe_objects.namespace(layout.labels, name))
        yield name
    finally:
        await _delete(tenant, name)


async def _delete_abandoned(tenant: Cluster) -> None:
    limit = tenant.now() - dt.timedelta(seconds=probe_objects.LIFETIME)
    for each in (await tenant.list(NAMESPACE, label_selector=probe_objects.LABEL))[0]:
        if (
            name_of(each).startswith(probe_objects.NAMESPACE_PREFIX)
            and (parse_time(creation_time(each)) or limit) < limit
        ):
            await _delete(tenant, name_of(each))


async def _delete(tenant: Cluster, namespace: str) -> None:
    try:
        await tenant.delete(Ref(NAMESPACE, None, namespace))
    except ClusterError as error:
        if not (isinstance(error, ApiError) and (error.not_found or error.conflict)):
            console.warn(f"warning: Namespace {namespace} of the tenant was not deleted: {error}. Delete it yourself.")


def probe_source() -> str:
    return resources.files(__package__).joinpath("probe.py").read_text(encoding="utf-8")


async def send(tenant: Cluster, space: str, layout: Participants, *, timeout: float) -> TrafficResults:
    """Start the servers, then run the clients, and return their results. The servers keep running.

    Args:
        tenant: its administrator's connection.
        space: the temporary namespace.
        layout: the nodes.
        timeout: seconds for the servers to start, and again for the clients to finish.

    Raises:
        RejectedError: the tenant does not admit a pod or the ClusterIP Service.

    """
    probe = probe_source()
    with contextlib.suppress(RejectedError):  # most tenants allow the traffic without it
        await create(tenant, NETWORK_POLICY, space, probe_objects.network_policy(layout))
    try:
        await create(tenant, SERVICE_ACCOUNT, space, probe_objects.service_account(layout))
    except RejectedError:
        layout = dataclasses.replace(layout, account="default")
    service = await create(tenant, SERVICE, space, probe_objects.service(layout, WORKER_SERVER, "ClusterIP"))
    cluster_ip = service["spec"]["clusterIP"]
    node_port, rejection = await _create_node_port(tenant, space, layout)

    servers = await _run(
        tenant, space, probe_objects.servers(layout, probe, cluster_ip=cluster_ip), _is_serving, timeout
    )
    stuck = {name: await _problem(tenant, pod) for name, pod in servers.items() if not _is_serving(pod)}
    if problem := stuck.get(HOST_SERVER) or stuck.get(WORKER_SERVER):
        return TrafficResults(problem=problem)

    addresses = {name: pod["status"]["podIP"] for name, pod in servers.items() if name not in stuck}
    existing = probe_objects.existing_node_ports((await tenant.list(SERVICE))[0])
    wanted = probe_objects.clients(
        layout,
        probe,
        space=space,
        addresses=addresses,
        cluster_ip=cluster_ip,
        node_port=node_port,
        existing=existing,
    )
    results: Obj = {}
    for pod in (await _run(tenant, space, wanted, _has_exited, timeout + probe_objects.RETRY_SECONDS)).values():
        if (found := _results(pod)) is None:
            return TrafficResults(problem=await _problem(tenant, pod))
        results |= found
    failed = [check for check, result in results.items() if "error" in result]
    return TrafficResults(
        results,
        other_host_problem=stuck.get(PEER_SERVER, ""),
        node_port_problem=rejection,
        suspects=await policies.find_suspects(tenant, space, failed) if failed else {},
    )


async def _create_node_port(tenant: Cluster, space: str, layout: Participants) -> tuple[int | None, str]:
    """Return the NodePort of the host's server, or None and the reason if the tenant does not allow one."""
    try:
        service = await create(tenant, SERVICE, space, probe_objects.service(layout, HOST_SERVER, "NodePort"))
    except RejectedError as error:
        return None, error.message
    return service["spec"]["ports"][0]["nodePort"], ""


async def _run(
    tenant: Cluster, space: str, pods: Sequence[Obj], is_done: Callable[[Obj], bool], timeout: float
) -> dict[str, Obj]:
    """Create the pods. Return their last state when each is done or has exited, or when the time is up."""
    deadline = asyncio.get_running_loop().time() + timeout
    latest = {name_of(pod): await create(tenant, POD, space, pod) for pod in pods}
    while not all(is_done(pod) or _has_exited(pod) for pod in latest.values()):
        if asyncio.get_running_loop().time() >= deadline:
            break
        await asyncio.sleep(POLL_SECONDS)
        latest |= await _list(tenant, space, latest)
    return latest


async def _list(tenant: Cluster, space: str, names: Collection[str]) -> dict[str, Obj]:
    return {name_of(pod): pod for pod in (await tenant.list(POD, space))[0] if name_of(pod) in names}


def _is_serving(pod: Obj) -> bool:
    running = text_at(pod, "status", "phase") == "Running" and not _has_exited(pod)
    return running and bool(text_at(pod, "status", "podIP"))


def _has_exited(pod: Obj) -> bool:
    """Return whether the probe has exited. An injected sidecar keeps the pod running after that."""
    return has_ended(pod) or "terminated" in _container_state(pod)


def _find_probe(containers: Sequence[Obj]) -> Obj:
    return next((each for each in containers if len(containers) == 1 or each["name"] == probe_objects.CONTAINER), {})


def _container_state(pod: Obj) -> Obj:
    return dig(_find_probe(list_at(pod, "status", "containerStatuses")), "state") or {}


def _results(pod: Obj) -> Obj | None:
    """Return the results in a client's termination message, or None if it has no result for one of its checks."""
    expected = json.loads(_find_probe(pod["spec"]["containers"])["command"][-3])
    try:
        found = json.loads(text_at(_container_state(pod), "terminated", "message"))
        return {check: dict(found[check]) for check in expected}
    except (ValueError, TypeError, KeyError):
        return None


async def _problem(tenant: Cluster, pod: Obj) -> str:
    """Describe why a pod is not running. If its network can't be set up, only an Event has the cause."""
    selector = f"involvedObject.name={name_of(pod)},type=Warning"
    events = (await tenant.list(EVENT, pod["metadata"]["namespace"], fields=selector))[0]
    state = _container_state(pod)
    causes = (
        text_at(pod, "status", "message"),
        text_at(state, "terminated", "message").strip().rpartition("\n")[2],
        text_at(state, "waiting", "message"),
        text_at(max(events, key=creation_time, default=None), "message"),
    )
    cause = next(filter(None, causes), f"it is still {text_at(pod, 'status', 'phase') or 'Pending'}")
    return (
        f"A pod on {pod['spec']['nodeName']} did not run: {quotable(cause)}. {policies.describe_mutations(pod)}".strip()
    )

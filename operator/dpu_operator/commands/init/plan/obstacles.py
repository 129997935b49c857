"""Finds why `init` must change nothing: a node that is not a free DPU, or a pool or resource that is in the way."""

import difflib
from collections.abc import Iterator

from dpu_operator.commands.init.plan import nodes, pods
from dpu_operator.commands.init.plan.model import InfraSite, InitRequest
from dpu_operator.hosts.plan.refusals import CONTROL_PLANE
from dpu_operator.model.fields import full_name, labels_of, map_at, name_of, text_at
from dpu_operator.model.kinds import Obj
from dpu_operator.model.objects import TENANT_NODE_ANNOTATION
from dpu_operator.model.prose import listed
from dpu_operator.model.shell import quoted
from dpu_operator.model.spec import ResourceSpec
from dpu_operator.plan.delivery.ignition import ROLE_LABEL
from dpu_operator.plan.delivery.pool_state import BUILT_IN_POOLS, role_label, selects

_ARCHITECTURE = "arm64"
_OWN_NAMES = "Give each tenant its own namespace and pool, with --namespace and --pool."


def find(request: InitRequest, site: InfraSite) -> list[str]:
    """Return a message with a remedy for each obstacle."""
    of_nodes = (_node(dpu, request, site) for dpu in request.hosts)
    found = [*_resource(request, site), *_pool(request, site), *filter(None, of_nodes)]
    return found or list(_unmanaged_pods(site))


def _resource(request: InitRequest, site: InfraSite) -> Iterator[str]:
    if request.in_file and _place(request.in_file) != (request.namespace, request.pool):
        namespace, pool = _place(request.in_file)
        yield (
            f"{request.file} exists, and is for the namespace {namespace} and the pool {pool}. "
            "Name these with --namespace and --pool, or name another file with -f."
        )
    for config in site.configs:
        namespace, pool = _place(config)
        is_requested = (namespace, pool) == (request.namespace, request.pool)
        if is_requested and request.in_file is None:
            yield (
                f"OVNKubeConfig {full_name(config)} exists, and a new file would lack its settings and hosts. "
                "Name its file with -f."
            )
        elif not is_requested and (namespace == request.namespace or pool == request.pool):
            yield f"OVNKubeConfig {full_name(config)} exists, and uses the pool {pool}. {_OWN_NAMES}"


def _place(config: Obj) -> tuple[str, str]:
    return text_at(config, "metadata", "namespace"), ResourceSpec.of(config).pool_name


def _pool(request: InitRequest, site: InfraSite) -> Iterator[str]:
    if request.pool in BUILT_IN_POOLS:
        yield f"The pool {request.pool} has machines that are not DPUs. Name another with --pool."
        return
    if site.pools is None:
        return
    if pool := site.pools.get(request.pool):
        spec = map_at(pool, "spec")
        has_roles = all(selects(spec.get("machineConfigSelector"), {ROLE_LABEL: e}) for e in ("worker", request.pool))
        labelled = (_labels_afterwards(site.nodes[dpu], request) for dpu in request.hosts if dpu in site.nodes)
        has_dpus = all(selects(spec.get("nodeSelector"), labels) for labels in labelled)
        if not (has_roles and has_dpus):
            yield (
                f"MachineConfigPool {request.pool} exists, but does not select both the nodes with the label "
                f"{request.role} and the MachineConfigs of the roles worker and {request.pool}. "
                "Correct it, or name another pool with --pool."
            )
        return
    with_role = (name for name, node in site.nodes.items() if labels_of(node).get(request.role) == "")
    if others := sorted(set(with_role) - request.hosts.keys()):
        yield (
            f"The new MachineConfigPool {request.pool} would also select {listed(others)}, by the label "
            f"{request.role}. Add a pair for each, or remove that label."
        )


def _labels_afterwards(node: Obj, request: InitRequest) -> Obj:
    return labels_of(node) | nodes.missing_labels(node, request)


def _node(dpu: str, request: InitRequest, site: InfraSite) -> str:
    node = site.nodes.get(dpu)
    if node is None:
        return _unknown_node(dpu, request, site)
    if any(label in labels_of(node) for label in CONTROL_PLANE):
        return f"{dpu} is a control plane node, whose pods need the pod network. Name only DPUs that are workers."
    architecture = text_at(node, "status", "nodeInfo", "architecture")
    if architecture not in ("", _ARCHITECTURE):
        return (
            f"{dpu} has the architecture {architecture}, so it is not a BlueField. "
            "Check its name, and that the kubeconfig is that of the infra cluster."
        )
    if pool := next(_other_pools(node, request, site), ""):
        return f"{dpu} is in the pool {pool}, and can be in only one. Remove it from {pool}, or name that with --pool."
    return _mapping(node, request, site)


def _unknown_node(dpu: str, request: InitRequest, site: InfraSite) -> str:
    problem = f"The infra cluster has no node {dpu}."
    host = request.hosts[dpu]
    if host in site.nodes:
        return f"{problem} Write the DPU first, as in {host}={dpu}."
    if similar := difflib.get_close_matches(dpu, site.nodes.keys() - request.hosts.keys(), n=1):
        return f"{problem} Did you mean {similar[0]}?"
    return f"{problem} `kubectl get nodes` lists its nodes."


def _other_pools(node: Obj, request: InitRequest, site: InfraSite) -> Iterator[str]:
    labels = _labels_afterwards(node, request)
    if site.pools is None:
        pools = (ResourceSpec.of(config).pool_name for config in site.configs)
        names = [name for name in pools if role_label(name) in labels]
    else:
        names = [name for name, pool in site.pools.items() if selects(map_at(pool, "spec", "nodeSelector"), labels)]
    return (name for name in names if name not in (*BUILT_IN_POOLS, request.pool))


def _mapping(node: Obj, request: InitRequest, site: InfraSite) -> str:
    """Changing the host of a DPU can cut a host off, so the administrator has to do that."""
    dpu = name_of(node)
    host = request.hosts[dpu]
    members = [each for each in site.nodes.values() if request.role in labels_of(each) and each is not node]
    rivals = [each for each in members if nodes.annotated_host(each) == host]
    if nodes.annotated_host(node) not in ("", host):
        rivals.insert(0, node)
    if not rivals:
        return ""
    name = name_of(rivals[0])
    return (
        f"{name} is mapped to {nodes.annotated_host(rivals[0])}, which contradicts {dpu}={host}. Correct the pair. "
        f"If that mapping is wrong, first run `kubectl annotate node {quoted(name)} {TENANT_NODE_ANNOTATION}-`."
    )


def _unmanaged_pods(site: InfraSite) -> Iterator[str]:
    for dpu, found in site.pods.items():
        if names := [full_name(pod) for pod in pods.must_leave(found, site.nodes[dpu]) if pods.is_unmanaged(pod)]:
            yield f"No controller would recreate {listed(names)} on {dpu}. Delete or move each of these pods first."

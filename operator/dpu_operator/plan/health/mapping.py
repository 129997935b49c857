"""The fact about a DPU's mapping: whether it has a tenant node of its own, and valid labels and variables."""

from collections.abc import Sequence

from dpu_operator.model.clusters import Evaluated, InfraCluster
from dpu_operator.model.fields import name_of
from dpu_operator.model.health import Fact, State, Subject, state_of, worst
from dpu_operator.model.kinds import Obj
from dpu_operator.model.planned import Problem
from dpu_operator.model.prose import listed
from dpu_operator.model.reasons import Reason
from dpu_operator.plan.delivery.infra_ovnkube import shared_dpus
from dpu_operator.plan.nodes.labels import unlabelled
from dpu_operator.plan.nodes.mapping import NodeMapping


def evaluate(node: Obj, mapping: NodeMapping, finding: Fact | None) -> Fact:
    """Return the DPU's worst mapping problem, or else its host. `finding` is its entry in the result of `findings`."""
    dpu = name_of(node)
    problems = filter(None, (*unlabelled((node,)), mapping.problems.get(dpu), mapping.changing.get(dpu)))
    if fact := worst(filter(None, (*map(as_fact, problems), finding))):
        return fact
    host = mapping.tenant_nodes.get(dpu, "")
    if mapping.unknown:
        message = f"{dpu} is mapped to the tenant's node {host}, if that exists."
        return Fact(Subject.MAPPING, State.UNKNOWN, message, Reason.TENANT_NODES_UNKNOWN)
    return Fact(Subject.MAPPING, State.HEALTHY, f"{dpu} is mapped to the tenant's node {host}.")


def findings(
    infra: InfraCluster, members: Evaluated[Obj], mapping: NodeMapping, problems: Sequence[Problem]
) -> dict[str, Fact]:
    """Return, by DPU, what the commands do not observe: a second ovnkube, a shared host, or a rejected variable."""
    rejected = {problem.node: problem for problem in reversed(problems)}
    found = {}
    for node in members:
        dpu = name_of(node)
        if problem := next(iter(shared_dpus(infra, (node,))), _shared_host(infra, dpu, mapping) or rejected.get(dpu)):
            found[dpu] = as_fact(problem)
    return found


def _shared_host(infra: InfraCluster, dpu: str, mapping: NodeMapping) -> Problem | None:
    host = mapping.tenant_nodes.get(dpu) or mapping.rejected.get(dpu)
    others = sorted(owner for owner, hosts in infra.claimed_by_others.items() if host in hosts)
    if not others:
        return None
    return Problem(
        Reason.TENANT_NODE_SHARED,
        f"{dpu} is mapped to the tenant's node {host}, and so is a DPU of {listed(others)}.",
        "Correct the mapping that is wrong, or the Secret if that resource is meant for another tenant.",
    )


def as_fact(problem: Problem) -> Fact:
    return Fact(Subject.MAPPING, state_of(problem.reason), problem.what, problem.reason, problem.hint)

"""Stores the host that each DPU with certificates is bound to: the only host that it may get a certificate for.

The bindings are a JSON object, DPU → host, in ConfigMap ovnkube-node-env. So one write changes a DPU's variables and
its binding together, and the admission policy of every release allows it.

Release 0.4.0 reads only a comment among each DPU's variables, so that copy is written too. It removes the JSON as an
unknown key whenever it writes, so JSON that exists is never older than the comments.

| JSON    | Cause                                    | Effect                                                      |
| ------- | ---------------------------------------- | ----------------------------------------------------------- |
| valid   | this release wrote last                  | the comments are ignored                                    |
| absent  | 0.4.0 wrote last, or the key was removed | the comments are read, and the next write adds the JSON     |
| invalid | another client has edited it             | no new certificate or host, and the ConfigMap is left alone |
"""

import json
import re
from collections.abc import Mapping
from dataclasses import dataclass, field

from dpu_operator.model.clusters import InfraCluster, Visibility
from dpu_operator.model.fields import map_at
from dpu_operator.model.kinds import CONFIG_MAP
from dpu_operator.model.objects import NODE_ENV, NODE_NAME, Ref
from dpu_operator.model.planned import Problem
from dpu_operator.model.reasons import Reason
from dpu_operator.model.shell import quoted
from dpu_operator.plan.node_index import indexed

KEY = "_bindings.json"
"""The other keys are the names of Nodes, which can't contain an underscore."""

_COMMENT_PREFIX = "# bound to "
_COMMENT = re.compile(rf"^{_COMMENT_PREFIX}(.*)$", re.MULTILINE)


@dataclass(frozen=True, slots=True)
class Bindings:
    """The stored host of each bound DPU.

    With a `problem`, `hosts` has only what the comments show. That permits nothing, but a stolen DPU can be shut out.
    """

    hosts: Mapping[str, str] = field(default_factory=dict)
    problem: Problem | None = None

    def permits(self, dpu: str, host: str) -> bool:
        """Return whether the DPU may get a certificate for the host."""
        return self.problem is None and self.hosts.get(dpu) == host


UNBOUND = Bindings()


def read_bindings(infra: InfraCluster) -> Bindings:
    """Return the bindings in force. One ends with the DPU's Node, which its kubelet can't delete."""
    data = map_at(infra.live.get(Ref(CONFIG_MAP, infra.namespace, NODE_ENV)), "data")
    stored = _from_json(data, infra.namespace) if KEY in data else _from_comments(data)
    if infra.nodes_visibility is not Visibility.PRESENT:
        return stored
    nodes = indexed(infra.nodes)
    hosts = {dpu: host for dpu, host in stored.hosts.items() if nodes.named(dpu)}
    return Bindings(hosts, stored.problem)


def with_bindings(variables: Mapping[str, str], hosts: Mapping[str, str]) -> dict[str, str]:
    """Return the ConfigMap's data, given the variables and the bound host of each DPU."""
    data = dict(variables)
    for dpu, host in hosts.items():
        data[dpu] = f"{data.get(dpu, '')}{_COMMENT_PREFIX}{host}\n"
    if hosts:
        data[KEY] = json.dumps(hosts, sort_keys=True, separators=(",", ":"))
    # In the API server's order, so that `node_env` recognizes the live data.
    return dict(sorted(data.items()))


def _from_json(data: Mapping[str, str], namespace: str) -> Bindings:
    hosts = _parse(data[KEY])
    if hosts is not None:
        return Bindings(hosts)
    patch = json.dumps({"data": {KEY: None}})
    remedy = (
        "Check who has changed it. If the comments `# bound to` in the other keys are right, restore it from them with "
        f"`kubectl patch configmap {NODE_ENV} -n {quoted(namespace)} --type=merge -p {quoted(patch)}`."
    )
    return Bindings(_from_comments(data).hosts, _unreadable(KEY, remedy))


def _parse(text: str) -> dict[str, str] | None:
    """Return the bindings, or None unless the text is a JSON object of node names. An empty one is never written."""
    try:
        hosts = json.loads(text)
    except (ValueError, TypeError, RecursionError):
        return None
    if not isinstance(hosts, dict) or not hosts:
        return None
    names = (*hosts.keys(), *hosts.values())
    return hosts if all(map(_is_node_name, names)) else None


def _from_comments(data: Mapping[str, object]) -> Bindings:
    hosts: dict[str, str] = {}
    problem = None
    for dpu, variables in data.items():
        comment = _COMMENT.search(variables) if isinstance(variables, str) else None
        if comment is None:
            continue
        host = comment[1]
        if _is_node_name(dpu) and _is_node_name(host):
            hosts[dpu] = host
        else:
            problem = _unreadable(dpu, "Check who has changed it, and correct its comment `# bound to`.")
    return Bindings(hosts, problem)


def _is_node_name(name: object) -> bool:
    """Guard the shell files too: a name with a line break would end its comment."""
    return isinstance(name, str) and NODE_NAME.fullmatch(name) is not None


def _unreadable(key: str, remedy: str) -> Problem:
    return Problem(
        Reason.BINDINGS_UNREADABLE,
        f"The key {key} of ConfigMap {NODE_ENV} is not valid, so no DPU gets a new host, variable or certificate.",
        remedy,
    )

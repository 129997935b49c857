"""The condition HostPodsConnected: whether pods on hosts have a network, which is not so for all where nobody sees to it.

It is there only where that can be seen.
"""

import re
from collections.abc import Iterable, Mapping, Sequence

from dpu_operator.kinds import Obj
from dpu_operator.model.clusters import TenantCluster
from dpu_operator.model.fields import name_of, text_at
from dpu_operator.model.planned import Condition, NodeNote, Truth
from dpu_operator.model.shell import quoted
from dpu_operator.plan.maintenance import without_function
from dpu_operator.plan.maintenance.reboots import EVICT, Rebooted, Reboots, is_hosts_ovnkube, is_made_anew
from dpu_operator.reasons import Reason

TYPE = "HostPodsConnected"
_NAMED = 20
"""How many hosts or pods a message names."""
_APPLY = "Let the tenant's administrator apply what `dpu-operator tenant-rbac --maintenance` prints."
_ALL = "No pod has lost its network with a reboot of its host's DPU."


def condition(tenant: TenantCluster, reboots: Reboots | None, waiting: Mapping[str, Sequence[Obj]]) -> Condition:
    """Which host has such pods, how many, and by which command they get a network.

    Args:
        tenant: as observed.
        reboots: hosts whose DPU has rebooted; None where that can't be known.
        waiting: by host, pods that never had a network there.

    """
    found = _after_reboots(tenant, reboots) if reboots else None
    if waiting and (found is None or found.status is not Truth.FALSE):
        host, pods = next(iter(waiting.items()))
        others = [each for each in waiting if each != host]
        also = f"The same is true of pods on {_listed(others[:_NAMED])}." if others else ""
        message = " ".join(filter(None, (without_function.sentence(host, pods), without_function.remedy(host), also)))
        return Condition(TYPE, Truth.FALSE, Reason.NO_VIRTUAL_FUNCTION, message)
    return found or Condition(TYPE, Truth.TRUE, Reason.CONNECTED, _ALL)


def _after_reboots(tenant: TenantCluster, reboots: Reboots) -> Condition:
    if reboots.hidden:
        message = f"The tenant's kubeconfig may not read pods, so that none is recreated. {_APPLY}"
        return Condition(TYPE, Truth.FALSE, Reason.DRAIN_NOT_PERMITTED, message)
    if not reboots.told:
        message = "No agent has told when its DPU booted. Wait for the agents, or upgrade them."
        return Condition(TYPE, Truth.UNKNOWN, Reason.NOT_OBSERVED_YET, message)
    lost = [each for each in reboots.hosts if each.lost]
    if served := [each for each in lost if each.serves]:
        if not reboots.recreate:
            return Condition(TYPE, Truth.FALSE, Reason.NETWORK_LOST, _told(served))
        if EVICT in (tenant.drain_rights.missing or ()):
            return Condition(
                TYPE,
                Truth.FALSE,
                Reason.DRAIN_NOT_PERMITTED,
                _told(served, f"The operator may not evict them. {_APPLY}"),
            )
        left = {each.host: _left(each, tenant) for each in served}
        if all(left.values()):
            return Condition(TYPE, Truth.FALSE, Reason.NETWORK_LOST, _told(served, left[served[0].host]))
        first = next(each for each in served if not left[each.host])
        return Condition(TYPE, Truth.FALSE, Reason.RECREATING_PODS, f"{_loss(first)} The operator recreates them.")
    if lost:
        message = f"{_loss(lost[0])} They can be recreated once {name_of(lost[0].dpu)} serves its host again."
        return Condition(TYPE, Truth.FALSE, Reason.WAITING_FOR_DPU, message)
    if unread := [each for each in reboots.hosts if each.lost is None]:
        message = (
            f"The pods on {unread[0].host} have not been read since {name_of(unread[0].dpu)} rebooted. Wait a moment."
        )
        return Condition(TYPE, Truth.UNKNOWN, Reason.NOT_OBSERVED_YET, message)
    return Condition(TYPE, Truth.TRUE, Reason.CONNECTED, _ALL)


def notes(reboots: Reboots) -> tuple[NodeNote, ...]:
    """Events for the DPUs' own Nodes. They name no number, which changes with each pod."""
    return tuple(
        NodeNote(
            name_of(each.dpu),
            text_at(each.dpu, "metadata", "uid"),
            Reason.NETWORK_LOST,
            f"It rebooted at {each.booted:%Y-%m-%d %H:%M} UTC under pods on {each.host}, which have no network until they are "
            f"recreated. The condition {TYPE} of its OVNKubeConfig has the command.",
            warning=True,
        )
        for each in reboots.hosts
        if each.lost and each.serves and not reboots.recreate
    )


def pods_said(message: str, host: str) -> str:
    """How many pods on a host have no network, by the words of this condition, such as `7 pods`; '' where it does not name the host."""
    found = re.search(rf"\b(\d+ pods?) on {re.escape(host)}(?=,|\.?(?:\s|$))", message)
    return found[1] if found else ""


def _told(hosts: Sequence[Rebooted], why: str = "") -> str:
    """All of them, with what helps the first one."""
    first, others = hosts[0], [f"{_count(each)} on {each.host}" for each in hosts[1:]]
    more = [f"{len(others) - _NAMED} more hosts"] if len(others) > _NAMED else []
    also = f"The same is true of {_listed([*others[:_NAMED], *more])}." if others else ""
    return " ".join(filter(None, (_loss(first), why, _way_out(first), also)))


def _loss(host: Rebooted) -> str:
    have = "has" if len(host.lost or ()) == 1 else "have"
    return f"{_count(host)} on {host.host} {have} had no network since its DPU {name_of(host.dpu)} rebooted at {host.booted:%Y-%m-%d %H:%M} UTC."


def _way_out(host: Rebooted) -> str:
    """Return the commands that recreate exactly the pods without a network.

    A selector for all pods of the host would also delete those that started after the reboot.
    """
    lost = host.lost or ()
    # The host's ovnkube goes first: until it has restarted, the kubelet's probes reach no pod.
    recreated = sorted(filter(is_made_anew, lost), key=lambda pod: not is_hosts_ovnkube(pod))
    sentences = [f"Run in the tenant: `{_delete(recreated[:_NAMED])}`."] if recreated else []
    if len(recreated) > _NAMED:
        sentences.append("This message then names the next pods.")
    if alone := [_place(pod) for pod in lost if not is_made_anew(pod)]:
        alone[_NAMED:] = [f"{len(alone) - _NAMED} more"] if len(alone) > _NAMED else []
        sentences.append(f"Recreate {_listed(alone)} yourself: no controller would, or it is a virtual machine.")
    return " ".join(sentences)


def _delete(pods: Iterable[Obj]) -> str:
    spaces: dict[str, list[str]] = {}
    for pod in pods:
        spaces.setdefault(text_at(pod, "metadata", "namespace"), []).append(name_of(pod))
    return " && ".join(
        f"kubectl delete pod -n {quoted(space)} {' '.join(map(quoted, names))}" for space, names in spaces.items()
    )


def _left(host: Rebooted, tenant: TenantCluster) -> str:
    """Why the operator can't go on with a host; '' while it can."""
    made_anew = [pod for pod in host.lost or () if is_made_anew(pod)]
    refused = [(pod, why) for pod in made_anew if (why := tenant.refusals.get(text_at(pod, "metadata", "uid")))]
    if host.ending or len(refused) < len(made_anew):
        return ""
    if not refused:
        return "The operator leaves them alone."
    pod, why = refused[0]
    return f"Pod {_place(pod)} can't be evicted ({why.rstrip('.')})."


def _place(pod: Obj) -> str:
    return f"{text_at(pod, 'metadata', 'namespace')}/{name_of(pod)}"


def _count(host: Rebooted) -> str:
    number = len(host.lost or ())
    return f"{number} pod{'' if number == 1 else 's'}"


def _listed(names: Sequence[str]) -> str:
    return names[0] if len(names) == 1 else f"{', '.join(names[:-1])} and {names[-1]}"

"""The fact about the tenant's own ovnkube on a host, without which no new pod there gets a network.

A host stays Ready if that ovnkube crashes, because its CNI configuration stays. The DaemonSet's status covers all hosts
at no cost, so the pods are read only while it counts one that is not ready.
"""

import datetime as dt

from dpu_operator.model.clusters import TenantCluster, TenantKey
from dpu_operator.model.fields import condition, dig, full_name, is_ready, list_at, name_of, text_at
from dpu_operator.model.health import Fact, State, Subject, transient
from dpu_operator.model.kinds import Obj
from dpu_operator.model.reasons import Reason
from dpu_operator.model.shell import quoted
from dpu_operator.plan.health.hosts import ready_deadline
from dpu_operator.plan.maintenance.reboots import HOST_OVNKUBE
from dpu_operator.plan.pods import crashes, symptoms
from dpu_operator.plan.pods.waiting import GRACE_PERIOD

_SUBJECT = Subject.HOST_OVNKUBE


def needs_pods(tenant: TenantCluster) -> bool:
    """Return whether the DaemonSet counts a pod that is not ready."""
    ready, desired = _counts(tenant)
    return ready < desired


def _counts(tenant: TenantCluster) -> tuple[int, int]:
    daemon_set = tenant.object(TenantKey.DPU_HOST_DAEMON_SET)
    ready, desired = (dig(daemon_set, "status", field) for field in ("numberReady", "desiredNumberScheduled"))
    return (ready, desired) if isinstance(ready, int) and isinstance(desired, int) else (0, 0)


class HostOvnKubes:
    """The pods of the tenant's DaemonSet for hosts."""

    def __init__(self, tenant: TenantCluster, now: dt.datetime) -> None:
        self._now = now
        ready, desired = _counts(tenant)
        self._all_ready = 0 < desired <= ready
        self._unread = ready < desired and tenant.host_ovnkube_pods is None
        self._pods = {text_at(pod, "spec", "nodeName"): pod for pod in tenant.host_ovnkube_pods or ()}

    def is_ready(self, host: str) -> bool:
        return self._all_ready or is_ready(self._pods.get(host, {}))

    def is_down(self, host: str) -> bool:
        """Return whether the host's pod is known not to be ready."""
        return host in self._pods and not self.is_ready(host)

    def fact(self, node: Obj, dpu_pod: Obj | None) -> Fact:
        """Return the fact for a host that is handed over. `dpu_pod` is its DPU's ovnkube, which it depends on."""
        host = name_of(node)
        if self.is_ready(host):
            return Fact(_SUBJECT, State.HEALTHY, f"The pod of {HOST_OVNKUBE} on {host} is ready.")
        if text_at(condition(node, "Ready"), "status") == "Unknown":
            return Fact(_SUBJECT, State.UNKNOWN, f"{host} does not report on its pods.", Reason.HOST_NOT_READY)
        pod = self._pods.get(host)
        if pod is None:
            message = f"{host} has no pod of {HOST_OVNKUBE}."
            if self._unread:
                message = f"Some pods of {HOST_OVNKUBE} are not ready, and they could not be read."
            remedy = f"See `kubectl get pods -A -o wide -l app={HOST_OVNKUBE}` in the tenant."
            return Fact(_SUBJECT, State.UNKNOWN, message, Reason.EVIDENCE_MISSING, remedy)
        detail, is_loop = _last_failure(pod)
        message = f"Pod {symptoms.shortened(full_name(pod))} on {host} is not ready{detail}."
        namespace = text_at(pod, "metadata", "namespace")
        remedy = f"Run `kubectl describe pod -n {quoted(namespace)} {quoted(name_of(pod))}` in the tenant."
        # A pod in a crash loop is briefly ready again and again, which must not restart its grace period.
        deadlines = (ready_deadline(each, GRACE_PERIOD) for each in (node, dpu_pod, None if is_loop else pod))
        fact = Fact(_SUBJECT, State.UNHEALTHY, message, Reason.HOST_OVNKUBE_NOT_READY, remedy)
        return transient(fact, max(filter(None, deadlines), default=None), self._now)


def _last_failure(pod: Obj) -> tuple[str, bool]:
    """Return a message suffix with the pod's last failure, if it has one, and whether that is one of a series."""
    for container in list_at(pod, "status", "containerStatuses"):
        if crash := crashes.last_crash(pod, container):
            output = symptoms.read(text_at(crash, "message")).words
            return f", and has exited{f' ({output})' if output else ''}", crashes.is_loop(pod, container, crash)
        if reason := text_at(container, "state", "waiting", "reason"):
            return f" ({symptoms.shortened(reason)})", False
    return "", False

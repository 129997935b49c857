"""A simulation of OpenShift's machine-config-operator and its node daemons.

Its only state is timers (the render delay and node updates). Everything else is read from the API, so it can be stopped
and started at any time. `Control` configures it through a ConfigMap that the operator under test does not watch.
"""

import argparse
import contextlib
import json
import sys
import threading
import time
import uuid
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import yaml

from tools.lab.cluster import daemon_rules
from tools.lab.cluster import mco_rules as rules
from tools.lab.cluster.client import ApiError, Client, Object, annotations_of, name_of
from tools.lab.cluster.informer import CONNECTION_ERRORS, Informer
from tools.lab.cluster.kubeconfig import Access

NAMESPACE = "openshift-machine-config-operator"
SETTINGS_NAME = "dpu-lab-mco"
POOL = f"{rules.PREFIX}/v1/MachineConfigPool"
CONFIG = f"{rules.PREFIX}/v1/MachineConfig"
KUBELET_CONFIG = f"{rules.PREFIX}/v1/KubeletConfig"


@dataclass(frozen=True)
class Settings:
    """The simulation's settings and faults. Delays are short; OpenShift takes 5 s to render and minutes to update."""

    render_delay: float = 0.3
    update_seconds: float = 0.3
    drain_again: float = 0.5
    """Seconds between drain attempts. OpenShift waits one minute, and five minutes after the first ten."""
    drain_timeout: float = 3600
    """Seconds after which a node that cannot be drained is marked Degraded. Drain attempts continue."""
    reboot: bool = True
    hold_render: bool = False
    stall: tuple[str, ...] = ()
    degrade: tuple[tuple[str, str], ...] = ()
    render_fail: tuple[tuple[str, str], ...] = ()

    @classmethod
    def read(cls, config_map: Object | None) -> "Settings":
        """Parse the ConfigMap, using defaults for missing keys."""
        values: dict[str, Any] = {
            key: json.loads(value) for key, value in ((config_map or {}).get("data") or {}).items()
        }
        for key in ("degrade", "render_fail"):
            values[key] = tuple((values.get(key) or {}).items())
        values["stall"] = tuple(values.get("stall") or ())
        return cls(**values)


class Control:
    """Controls the simulation through the API."""

    def __init__(self, admin: Client) -> None:
        self._admin = admin

    def stall(self, name: str) -> None:
        """Make a pool's nodes, or one node, start an update and never finish it."""
        self._configure(stall=[name])

    def hold_render(self, *, held: bool = True) -> None:
        """Keep every pool at its rendered configuration."""
        self._configure(hold_render=held)

    def degrade(self, node: str, reason: str = "content mismatch for file /etc/lab") -> None:
        """Make a node report that it is Degraded."""
        self._configure(degrade={node: reason})

    def render_fail(self, pool: str, message: str = "failure injected by the lab") -> None:
        """Make rendering fail for the pool."""
        self._configure(render_fail={pool: message})

    def timing(self, *, render_delay: float = 0.3, update_seconds: float = 0.3, drain_timeout: float = 3600) -> None:
        """Set the render delay, the duration of a node update, and the drain timeout."""
        self._configure(render_delay=render_delay, update_seconds=update_seconds, drain_timeout=drain_timeout)

    def resume(self) -> None:
        """Reset all settings and faults. Stalled updates continue and degraded nodes recover."""
        self._admin.apply(_settings_config_map({}))

    def restart_controller(self) -> None:
        """Do what the machine-config-controller does when it starts."""
        for each in rules.generated_at_start(self._admin.list(POOL), self._admin.list(KUBELET_CONFIG)):
            self._admin.apply(each)

    def pause(self, pool: str, *, paused: bool = True) -> None:
        """Set `spec.paused` on a pool, as an administrator would."""
        self._admin.patch(POOL, pool, {"spec": {"paused": paused}})

    def _configure(self, **settings: Any) -> None:
        known = self._admin.find("v1/ConfigMap", SETTINGS_NAME, NAMESPACE) or {}
        data = dict(known.get("data") or {}) | {key: json.dumps(value) for key, value in settings.items()}
        self._admin.apply(_settings_config_map(data))


def _settings_config_map(data: dict[str, str]) -> Object:
    metadata = {"name": SETTINGS_NAME, "namespace": NAMESPACE}
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data}


class MachineConfigOperator:
    """The control loop. On each change it compares actual and desired state and takes the next steps."""

    def __init__(self, access: Access) -> None:
        self._client = Client(access, field_manager="machine-config-operator")
        self._watcher = Client(access)
        self._wake = threading.Event()
        self._stop = threading.Event()
        self._due: dict[tuple[str, str], float] = {}
        self._draining: dict[str, float] = {}
        """When each node's drain started."""
        watch = self._watcher
        self._pools = Informer(watch, POOL, self._wake.set)
        self._configs = Informer(watch, CONFIG, self._wake.set)
        self._nodes = Informer(watch, "v1/Node", self._wake.set, projection=rules.relevant_fields)
        self._settings = Informer(watch, "v1/ConfigMap", self._wake.set, namespace=NAMESPACE)
        self._informers = (self._pools, self._configs, self._nodes, self._settings)
        self._thread = threading.Thread(target=self.run, name="dpu-lab-mco", daemon=True)

    def start(self) -> None:
        """Run in a thread."""
        self._thread.start()

    def stop(self) -> None:
        """Stop the thread."""
        self._stop.set()
        self._wake.set()
        for informer in self._informers:
            informer.stop()
        self._watcher.close()
        for informer in self._informers:
            informer.join()
        self._thread.join()
        self._client.close()
        self._watcher.close()

    def run(self) -> None:
        """Run the loop until it is stopped."""
        for informer in self._informers:
            informer.start()
        for informer in self._informers:
            while not informer.synced.wait(0.2) and not self._stop.is_set():
                pass
        while not self._stop.is_set():
            self._wake.clear()
            failing = False
            try:
                self.reconcile()
            except CONNECTION_ERRORS as error:
                if self._stop.is_set():
                    return
                failing = True
                print(f"mco: {error}, trying again", file=sys.stderr, flush=True)
            soonest = min(self._due.values(), default=time.monotonic() + 30)
            self._wake.wait(0.2 if failing else max(0.01, soonest - time.monotonic()))

    def reconcile(self) -> None:
        """Reconcile all pools and nodes once."""
        settings = Settings.read(self._settings.items().get(SETTINGS_NAME))
        pools = self._pools.items()
        self._due = {key: when for key, when in self._due.items() if key[1] in pools or key[0] in self._nodes.items()}
        for name, nodes in rules.members(pools, self._nodes.items()).items():
            error = self._render(pools[name], settings)
            pool = self._pools.items().get(name)
            if pool is not None:
                moved = self._move(pool, nodes, settings)
                self._report(pool, moved, error)

    # -- the renderer -------------------------------------------------------------------------------------------

    def _render(self, pool: Object, settings: Settings) -> str | None:
        """Update `spec.configuration` after the render delay. Return the error if rendering fails."""
        name = name_of(pool)
        configs = rules.sources(pool, self._configs.items())
        message = dict(settings.render_fail).get(name)
        errors = [f"{name_of(each)}: {why}" for each in configs if (why := rules.problem(each))]
        if message or errors or not configs:
            return message or (errors[0] if errors else "no MachineConfigs found matching its selector")
        target = rules.rendered(pool, configs)
        wanted = rules.configuration(target, configs)
        if pool["spec"].get("configuration") == wanted:
            self._due.pop(("render", name), None)
            return None
        if settings.hold_render or not self._passed(("render", name), settings.render_delay):
            return None
        with contextlib.suppress(ApiError):  # already exists; the name is a hash of the content
            self._client.create(target)
        self._pools.put(self._client.patch(POOL, name, {"spec": {"configuration": wanted}}))
        del self._due["render", name]
        return None

    # -- the nodes ----------------------------------------------------------------------------------------------

    def _move(self, pool: Object, nodes: list[Object], settings: Settings) -> list[Object]:
        """Advance each node by one step and return the updated nodes."""
        target = rules.target_config(pool)
        moved = [self._step(item, target, name_of(pool), settings) for item in nodes]
        if target is None or pool["spec"].get("paused"):
            return moved
        room = rules.room(pool, moved)
        for index, item in enumerate(moved):
            behind = annotations_of(item).get(rules.DESIRED) != target
            if behind and room > 0 and not rules.node_unavailable(item):
                moved[index] = self._note(item, {rules.DESIRED: target})
                room -= 1
        return moved

    def _step(self, item: Object, target: str | None, pool: str, settings: Settings) -> Object:
        """Take the daemon's next step on one node."""
        notes = annotations_of(item)
        current = notes.get(rules.CURRENT)
        desired = notes.get(rules.DESIRED)
        message = dict(settings.degrade).get(name_of(item))
        if message is not None:
            wanted = {rules.STATE: "Degraded", rules.REASON: message}
            return item if notes.items() >= wanted.items() else self._note(item, wanted)
        if current is None or desired is None:
            # A new machine boots with its pool's configuration already applied.
            return self._note(item, done(target), cordon=False) if target else item
        if notes.get(rules.DRAINED) != notes.get(rules.DRAIN) and current != desired:
            return self._drained(item, settings)
        return self._update(item, pool, settings)

    def _update(self, item: Object, pool: str, settings: Settings) -> Object:
        """Take the next step of an update on a node that is drained, or whose drain has not been requested yet."""
        notes = annotations_of(item)
        configs = self._configs.items()
        current = notes[rules.CURRENT]
        desired = notes[rules.DESIRED]
        state = notes.get(rules.STATE)
        try:
            masks = daemon_rules.update(daemon_rules.masks_of(item), configs.get(current), configs.get(desired))
        except daemon_rules.UpdateError as error:
            failed = {rules.STATE: "Degraded", rules.REASON: str(error)}
            if state != "Done":  # the daemon drains the node before it writes anything
                return item if notes.items() >= failed.items() else self._note(item, failed)
            masks = daemon_rules.masks_of(item)
        if state in rules.Failing:
            return self._note(item, {rules.STATE: "Done" if current == desired else "Working", rules.REASON: ""})
        if current == desired:
            return item
        if state != "Working":
            return self._note(item, {rules.STATE: "Working", rules.DRAIN: f"drain-{desired}"}, cordon=True)
        if rules.REAL in notes:
            return item  # a real machine completes the update itself
        stalled = pool in settings.stall or name_of(item) in settings.stall
        if stalled or not self._passed((name_of(item), pool), settings.update_seconds):
            return item
        del self._due[name_of(item), pool]
        if settings.reboot:
            boot = {"status": {"nodeInfo": {"bootID": str(uuid.uuid4())}}}
            self._client.patch("v1/Node", name_of(item), boot, subresource="status")
        disk = {daemon_rules.MASKS: ",".join(sorted(masks))} if masks or daemon_rules.MASKS in notes else {}
        image = {rules.CURRENT_IMAGE: notes.get(rules.DESIRED_IMAGE)}
        return self._note(item, done(desired) | disk | image, cordon=False)

    def _drained(self, item: Object, settings: Settings) -> Object:
        """Try to drain a node if the next attempt is due."""
        name = name_of(item)
        notes = annotations_of(item)
        began = self._draining.setdefault(name, time.monotonic())
        if self._passed((name, "drain"), 0) and self._drain(item, settings.drain_again):
            del self._draining[name]
            return self._note(item, {rules.STATE: "Working", rules.REASON: "", rules.DRAINED: notes[rules.DRAIN]})
        if time.monotonic() - began > settings.drain_timeout and notes[rules.STATE] != "Degraded":
            return self._note(item, {rules.STATE: "Degraded", rules.REASON: f"failed to drain node: {name}"})
        return item

    def _drain(self, item: Object, again: float) -> bool:
        """Evict a node's pods. Return whether only DaemonSet pods remain."""
        pods = self._client.list("v1/Pod", fields=f"spec.nodeName={name_of(item)}")
        left = [pod for pod in pods if not _is_daemon_set_pod(pod)]
        for pod in left:
            with contextlib.suppress(ApiError):  # blocked by a disruption budget, or already deleted
                self._client.evict(pod)
        if left:
            self._due[name_of(item), "drain"] = time.monotonic() + again
        else:
            del self._due[name_of(item), "drain"]
        return not left

    def _note(self, item: Object, notes: Object, *, cordon: bool | None = None) -> Object:
        patch: Object = {"metadata": {"annotations": notes}}
        if cordon is not None:
            patch["spec"] = {"unschedulable": True if cordon else None}
        response = self._client.patch("v1/Node", name_of(item), patch)
        self._nodes.put(response)
        return response

    def _report(self, pool: Object, nodes: list[Object], error: str | None) -> None:
        fresh = rules.status(pool, nodes, error)
        known = pool.get("status") or {}
        if any(known.get(key) != value for key, value in fresh.items()):
            self._pools.put(self._client.patch(POOL, name_of(pool), {"status": fresh}, subresource="status"))

    def _passed(self, timer: tuple[str, str], seconds: float) -> bool:
        due = self._due.setdefault(timer, time.monotonic() + seconds)
        return time.monotonic() >= due


def _is_daemon_set_pod(pod: Object) -> bool:
    return any(each["kind"] == "DaemonSet" for each in pod["metadata"].get("ownerReferences") or [])


def done(target: str) -> dict[str, str]:
    """Return the annotations of a Node that runs this rendered MachineConfig."""
    uncordon = f"uncordon-{target}"
    return {
        rules.CURRENT: target, rules.DESIRED: target, rules.STATE: "Done", rules.REASON: "",
        rules.DRAIN: uncordon, rules.DRAINED: uncordon,
    }  # fmt: skip


def pool(name: str, node_selector: Object, roles: list[str]) -> Object:
    """Return a MachineConfigPool."""
    selector: Object = {"matchExpressions": [{"key": rules.ROLE, "operator": "In", "values": roles}]}
    if roles == ["worker"]:
        selector = {"matchLabels": {rules.ROLE: "worker"}}
    # The labels of a built-in pool (manifests/worker.machineconfigpool.yaml).
    labels = {f"{rules.PREFIX}/mco-built-in": "", f"pools.operator.{rules.PREFIX}/worker": ""}
    return {
        "apiVersion": f"{rules.PREFIX}/v1",
        "kind": "MachineConfigPool",
        "metadata": {"name": name, **({"labels": labels} if name == "worker" else {})},
        "spec": {"machineConfigSelector": selector, "nodeSelector": node_selector},
    }


def create_default_pools(admin: Client) -> None:
    """Create OpenShift's standard `worker` pool with a MachineConfig, and the lab's `dpu` pool."""
    admin.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": NAMESPACE}})
    admin.apply(
        {
            "apiVersion": f"{rules.PREFIX}/v1",
            "kind": "MachineConfig",
            "metadata": {"name": "00-worker", "labels": {rules.ROLE: "worker"}},
            "spec": {
                "config": {
                    "ignition": {"version": "3.5.0"},
                    "storage": {"files": [{"path": "/etc/lab-worker", "mode": 420, "contents": {"source": "data:,"}}]},
                }
            },
        }
    )
    admin.apply(pool("worker", {"matchLabels": {"node-role.kubernetes.io/worker": ""}}, ["worker"]))
    admin.apply(pool("dpu", {"matchLabels": {"node-role.kubernetes.io/dpu-worker": ""}}, ["worker", "dpu"]))


def main(argv: list[str]) -> None:
    """Run the simulation as a process: `python -m tools.lab.cluster.mco --kubeconfig FILE`."""
    parser = argparse.ArgumentParser(prog="tools.lab.cluster.mco")
    parser.add_argument("--kubeconfig", type=Path, required=True)
    access = Access.read(yaml.safe_load(parser.parse_args(argv).kubeconfig.read_text()))
    MachineConfigOperator(access).run()


if __name__ == "__main__":
    main(sys.argv[1:])

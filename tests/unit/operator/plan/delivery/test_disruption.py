"""Tests for predicting whether a pending change of the pool drains and reboots the DPUs."""

import copy
import dataclasses

import pytest

from dpu_operator.model.clusters import Seen, Visibility
from dpu_operator.observe.systemd_tree import load_tree
from dpu_operator.plan.conditions.machine_config_applied import condition as applied
from dpu_operator.plan.delivery.disruption import Effect, Impact, of_next_render, of_update
from dpu_operator.plan.delivery.machineconfig import machine_config
from dpu_shared.host_config import HostConfig, Mode
from tests import libyaml as yaml
from tests.unit.docpages import blocks, page
from tests.unit.operator.plan.delivery.healthy_infra import (
    IMAGE,
    OLD,
    TARGET,
    config,
    configuration,
    edited,
    healthy_infra,
    node,
    ours,
    rendered,
    seen,
)
from tests.unit.operator.plan.plan_inputs import infra_with

OTHER = HostConfig(mode=Mode.REPORT_ONLY)
FOLDER = "/etc/dpu-network-operator"
UNIT = "dpu-agent.service"
REMOVAL = "/usr/local/share/dpu-network-operator/dpu-agent-removal.service"


def policies(**parts):
    """MachineConfiguration `cluster`, with its effective policies."""
    return seen({"metadata": {"name": "cluster"}, "status": {"nodeDisruptionPolicyStatus": {"clusterPolicies": parts}}})


def actions(*types):
    return [{"type": kind} for kind in types]


def for_files(**by_path):
    return policies(files=[{"path": path, "actions": actions(kind)} for path, kind in by_path.items()])


def rendered_config(**spec):
    """Return a rendered MachineConfig with a file, a unit, an SSH key and the given spec fields."""
    made = rendered(ours(), name=OLD)
    made["spec"].update(osImageURL="image:1", kernelArguments=[], **spec)
    made["spec"]["config"]["passwd"] = {"users": [{"name": "core", "sshAuthorizedKeys": ["a"]}]}
    return made


def updating(policy, old, new):
    """Return the effect on dpu-1 of an update from `old` to `new`."""
    new = copy.deepcopy(new) | {"metadata": {"name": TARGET}}
    infra = dataclasses.replace(
        healthy_infra(),
        nodes=(node("dpu-0"), node("dpu-1", OLD, OLD)),
        rendered=seen(new),
        configurations={OLD: old},
        disruption_policy=policy,
    )
    assert infra.pool.object is not None
    return of_update(infra, infra.pool.object)


def with_file(old, path, text):
    new = copy.deepcopy(old)
    files = new["spec"]["config"]["storage"]["files"]
    files[:] = [file for file in files if file["path"] != path]
    if text:
        files.append({"path": path, "mode": 420, "contents": {"source": f"data:,{text}"}})
    return new


@pytest.mark.parametrize(
    ("by_path", "effect"),
    [
        ({}, Effect.REBOOTED),
        ({"/etc/a/b/c.conf": "None"}, Effect.NONE),
        ({"/etc/a": "Restart"}, Effect.NONE),
        ({"/etc/a/": "Reload"}, Effect.NONE),
        ({"/": "DaemonReload"}, Effect.NONE),
        ({"/etc/a/b": "Reboot", "/etc/a": "None"}, Effect.REBOOTED),
        ({"/etc/a": "Reboot", "/etc/a/b": "None"}, Effect.NONE),
        ({"/etc/a/b": "Reboot", "/etc/a/b/c.conf": "Drain"}, Effect.DRAINED),
        ({"/etc/a": "Special"}, Effect.MAYBE_DRAINED),
        ({"/etc/a/b/c": "None"}, Effect.REBOOTED),
        ({"/etc/a/b/c.conf.d": "None"}, Effect.REBOOTED),
    ],
)
def test_file_follows_the_most_specific_policy(by_path, effect):
    old = rendered_config()
    for before, after in ((old, with_file(old, "/etc/a/b/c.conf", "x")), (with_file(old, "/etc/a/b/c.conf", "x"), old)):
        found = updating(for_files(**by_path), before, after)
        assert found is not None
        assert found.effect is effect


def test_uncovered_file_forces_a_reboot_and_is_named():
    old = rendered_config()
    new = with_file(with_file(old, f"{FOLDER}/host-config.json", "x"), "/etc/motd", "")
    found = updating(for_files(**{FOLDER: "None"}), old, new)
    assert found is not None
    assert found.description == (
        "Each DPU is drained and rebooted, because no NodeDisruptionPolicy covers file /etc/motd."
    )
    both = updating(for_files(**{FOLDER: "None", "/etc/motd": "None"}), old, new)
    assert both is not None
    assert both.description == "No DPU is drained or rebooted, according to the cluster's NodeDisruptionPolicy."


def test_unit_policy_also_covers_drop_ins():
    old, new = rendered_config(), rendered_config()
    new["spec"]["config"]["systemd"] = copy.deepcopy(old["spec"]["config"]["systemd"])
    new["spec"]["config"]["systemd"]["units"][0]["dropins"] = [{"name": "10-x.conf", "contents": "[Service]\n"}]
    covered = policies(units=[{"name": UNIT, "actions": actions("DaemonReload", "Restart")}])
    assert updating(covered, old, new) == Impact(Effect.NONE, f"the NodeDisruptionPolicy of unit {UNIT} specifies that")
    assert updating(policies(units=[]), old, new) == Impact(
        Effect.REBOOTED, f"no NodeDisruptionPolicy covers unit {UNIT}"
    )
    mixed = policies(units=[{"name": UNIT, "actions": actions("Drain", "Restart")}])
    assert updating(mixed, old, new) == Impact(
        Effect.DRAINED, f"the NodeDisruptionPolicy of unit {UNIT} specifies that"
    )


@pytest.mark.parametrize(
    "change",
    [{"osImageURL": "image:2"}, {"kernelArguments": ["a=b"]}, {"kernelType": "64k-pages"}, {"extensions": ["x"]}],
)
def test_change_outside_any_policy_always_reboots(change):
    new = rendered_config()
    new["spec"].update(change)
    (field,) = change
    assert updating(for_files(**{"/": "None"}), rendered_config(), new) == Impact(
        Effect.REBOOTED, f"a change of {field} always requires a reboot"
    )


def test_ssh_keys_follow_their_own_policy():
    old, new = rendered_config(), rendered_config(kernelType="", extensions=None)
    new["spec"]["config"]["passwd"] = {"users": []}
    assert updating(policies(sshkey={"actions": actions("None")}), old, new) == Impact(
        Effect.NONE, "the NodeDisruptionPolicy of the SSH keys specifies that"
    )
    found = updating(policies(sshkey={"actions": actions("Reboot")}), old, new)
    assert found is not None
    assert found.effect is Effect.REBOOTED


@pytest.mark.parametrize("visibility", [Visibility.ABSENT, Visibility.FORBIDDEN, Visibility.UNSERVED])
def test_without_policies_a_change_reboots(visibility):
    old = rendered_config()
    found = updating(Seen(visibility), old, with_file(old, "/etc/motd", "x"))
    assert found is not None
    assert found.effect is Effect.REBOOTED
    assert updating(Seen(), old, with_file(old, "/etc/motd", "x")) is None, "the policy has not been read yet"


def documented():
    """Return the effective policies of an administrator who has followed docs/avoid-reboots.md."""
    documents = [yaml.safe_load(text) for language, text in blocks(page("avoid-reboots.md")) if language == "yaml"]
    (policy,) = [each["spec"]["nodeDisruptionPolicy"] for each in documents if each["kind"] == "MachineConfiguration"]
    return policies(**policy)


def full_machine_config(addition=b"", host=None, image=IMAGE):
    """Return the real MachineConfig, with `addition` appended to each file that the policy should cover."""
    tree = {
        path: file if path == REMOVAL else dataclasses.replace(file, contents=file.contents + addition)
        for path, file in load_tree({}).items()
    }
    return machine_config(infra_with(config()), tree=tree, host_config=host or HostConfig(), agent_image=image)


def test_documented_policy_avoids_reboot_on_update():
    changed = full_machine_config(b"# newer\n", OTHER, IMAGE.replace("a1", "b2"))
    found = updating(documented(), full_machine_config(), changed)
    assert found is not None
    assert found.description == "No DPU is drained or rebooted, according to the cluster's NodeDisruptionPolicy."


@pytest.mark.parametrize("removed", [False, True], ids=["first-installation", "removal"])
def test_documented_policy_reboots_on_install_and_removal(*, removed):
    """After a removal, the cleanup unit runs only at boot."""
    ours = full_machine_config()
    without = copy.deepcopy(ours)
    without["spec"]["config"].update(storage={}, systemd={})
    found = updating(documented(), *((ours, without) if removed else (without, ours)))
    assert found == Impact(Effect.REBOOTED, f"no NodeDisruptionPolicy covers file {REMOVAL}")


def late(infra, *, paused=False):
    """Put one DPU behind the pool's configuration, with an older host configuration."""
    made = dataclasses.replace(
        infra,
        nodes=(node("dpu-0"), node("dpu-1", OLD, OLD)),
        configurations={OLD: rendered(ours(host=OTHER), name=OLD)},
    )
    return edited(made, lambda pool: pool["spec"].update(paused=paused))


@pytest.mark.parametrize("paused", [False, True])
def test_pending_update_reports_whether_dpus_reboot(*, paused):
    without = applied(late(healthy_infra(), paused=paused), ours())
    with_policy = dataclasses.replace(late(healthy_infra(), paused=paused), disruption_policy=Seen(Visibility.ABSENT))
    reboots = applied(with_policy, ours())
    assert reboots.message == (
        f"{without.message} Each DPU is drained and rebooted, because no NodeDisruptionPolicy covers "
        f"file {FOLDER}/host-config.json."
    )
    with_policy = dataclasses.replace(with_policy, disruption_policy=for_files(**{FOLDER: "Restart"}))
    quiet = applied(with_policy, ours())
    assert quiet.message.endswith("No DPU is drained or rebooted, according to the cluster's NodeDisruptionPolicy.")
    assert ("may reboot" in reboots.message) is paused
    assert "may reboot" not in quiet.message
    assert reboots.reason == quiet.reason == ("PoolPaused" if paused else "Updating")


def test_effect_is_predicted_before_the_pool_renders():
    stale = dataclasses.replace(
        healthy_infra(), rendered=seen(rendered(ours(host=OTHER))), disruption_policy=for_files(**{FOLDER: "Restart"})
    )
    condition = applied(stale, ours())
    assert condition.reason == "WaitingForRender"
    assert condition.message.endswith("No DPU is drained or rebooted, according to the cluster's NodeDisruptionPolicy.")
    new = edited(
        dataclasses.replace(stale, rendered=seen(rendered())),
        lambda pool: pool["spec"].update(configuration=configuration(TARGET, "00-worker")),
    )
    condition = applied(new, ours())
    assert condition.reason == "WaitingForRender"
    assert "because no NodeDisruptionPolicy covers file /usr/local/bin/dpu-agent." in condition.message
    pool = new.pool.object
    assert pool is not None
    assert of_next_render(dataclasses.replace(new, nodes=()), pool, ours()) is None, "no DPU runs anything"

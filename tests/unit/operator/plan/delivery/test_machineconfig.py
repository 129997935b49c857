"""Tests for the MachineConfig: its content, our lint for invalid ones, and finding ours in a rendered one."""

import base64
import copy
import dataclasses
import gzip
import json
import os
from pathlib import Path

import pytest

from dpu_operator.model.objects import HASH_ANNOTATION, OWNER_ANNOTATION
from dpu_operator.observe.systemd_tree import load_tree
from dpu_operator.plan.delivery import ignition
from dpu_operator.plan.delivery import machineconfig as mc
from dpu_shared.errors import UserError
from dpu_shared.host_config import HostConfig, Mode
from tests import libyaml as yaml
from tests.unit.operator.plan.delivery.healthy_infra import IMAGE, ROLE, TREE, config, ours, rendered
from tests.unit.operator.plan.plan_inputs import infra_with

UNIT = (
    "[Unit]\nDescription=DPU agent\nAfter=network-online.target\n[Service]\nType=simple\nExecStart=/usr/bin/true\n"
    "[Install]\nWantedBy=multi-user.target\n"
)
HELLO = "data:,hello%20world"
HELLO_HASH = (
    "sha512-9b71d224bd62f3785d96d46ad3ea3d73319bfbc2890caadae2dff72519673ca7"
    "2323c3d99ba5c11d7c7acc6e14b8c5da0c4663475c2e5c3adef46f73bcdec043"
)
ZEROS = "data:;base64,H4sIAO82BGsC/+3BAQ0AAADCoGzvX8ocbkABAAAAAAAAAADAvwHtyEM8ECcAAA=="


def sample(version="3.2.0", **config_fields):
    return {
        "apiVersion": "machineconfiguration.openshift.io/v1",
        "kind": "MachineConfig",
        "metadata": {"name": "99-x", "labels": {ROLE: "dpu"}},
        "spec": {"config": {"ignition": {"version": version}, **config_fields}},
    }


def with_files(*entries):
    return sample(storage={"files": list(entries)})


def file_entry(source=HELLO, mode=384, path="/etc/dpu/x.conf", more=None, **fields):
    return {"path": path, "mode": mode, "overwrite": True, "contents": {"source": source, **(more or {})}, **fields}


def with_unit(name="dpu-agent.service", contents=UNIT, version="3.2.0", **fields):
    return sample(version, systemd={"units": [{"name": name, "enabled": True, "contents": contents}]}, **fields)


SAMPLES = {
    "bad-append": (with_files({"path": "/etc/x", "append": [{"source": "data:,a"}]}), "append"),
    "bad-directories": (
        sample(storage={"files": [], "directories": [{"path": "/etc/dpu", "mode": 493}]}),
        "directories",
    ),
    "bad-file-http": (with_files(file_entry("http://x/y")), "not a data URL"),
    "bad-mode-setuid": (with_files(file_entry(mode=2541)), "mode"),
    "bad-unit-ext": (with_unit("a.container"), "suffix is not a unit type"),
    "bad-unit-syntax": (with_unit(contents="garbage no section"), "no section"),
    "dup-file": (with_files(file_entry(), file_entry()), "twice"),
    "hash-wrong": (
        with_files(file_entry("data:,hellX", more={"verification": {"hash": HELLO_HASH}})),
        "verification.hash",
    ),
    "mode-dec-755": (with_files(file_entry(mode=755)), "mode"),
    "ok-file-b64": (with_files(file_entry("data:text/plain;charset=utf-8;base64,aGVsbG8K")), ""),
    "ok-file-data": (with_files(file_entry()), ""),
    "ok-file-gzip": (with_files(file_entry(ZEROS, more={"compression": "gzip"})), ""),
    "ok-user-id": (with_files(file_entry(user={"id": 0})), ""),
    "overwrite-nosource": (with_files({"path": "/etc/x", "overwrite": True}), "overwrite without a source"),
    "quadlet": (with_files(file_entry(mode=420, path="/etc/containers/systemd/dpu-agent.container")), ""),
    "unit-no-install": (with_unit(contents="[Service]\nExecStart=/bin/true\n"), "[Install]"),
    "unknown-field": (with_unit(foo=1), "unknown key foo"),
    "v-3.2.0": (with_unit(), ""),
    "v-3.5.0": (with_unit(version="3.5.0"), ""),
    "v-3.6.0": (with_unit(version="3.6.0"), "version"),
}
"""Twenty samples that were run through the machine-config-operator's code (August 2026), with expected findings.

It accepts five of the bad ones: bad-file-http, bad-unit-syntax, hash-wrong, unit-no-install and unknown-field. If
DPU_FIXTURES names a folder with the original files, these copies are compared with them.
"""


@pytest.mark.parametrize("name", SAMPLES)
def test_each_sample_gets_the_expected_verdict(name):
    obj, expected = SAMPLES[name]
    problems = mc.verify(obj)
    assert bool(problems) is bool(expected), problems
    assert expected in " ".join(problems)
    originals = os.environ.get("DPU_FIXTURES")
    if originals:
        assert obj == yaml.safe_load((Path(originals) / "machineconfig" / f"{name}.yaml").read_text())


@pytest.mark.parametrize("mode", [0, 0o777])
def test_lowest_and_highest_modes_are_accepted(mode):
    assert mc.verify(with_files(file_entry(mode=mode))) == ()


def test_correct_hash_is_accepted():
    assert mc.verify(with_files(file_entry("data:,hello", more={"verification": {"hash": HELLO_HASH}}))) == ()


def test_our_machine_config_passes_the_lint():
    assert mc.verify(ours()) == ()
    world = infra_with(config())
    shipped = mc.machine_config(world, tree=load_tree({}), host_config=HostConfig(), agent_image=IMAGE)
    assert mc.verify(shipped) == ()


def test_metadata_names_the_pool_and_no_owner_reference():
    made = ours()
    assert made["metadata"]["name"] == "99-dpu-dpu-network-operator"
    assert (
        made["metadata"]["labels"].items()
        >= {ROLE: "dpu", "app.kubernetes.io/managed-by": "dpu-network-operator"}.items()
    )
    assert made["metadata"]["annotations"][OWNER_ANNOTATION] == "tenant-1/cluster"
    assert "ownerReferences" not in made["metadata"]
    assert "namespace" not in made["metadata"]
    assert made["spec"]["config"]["ignition"] == {"version": "3.2.0"}


def files(obj):
    return {file["path"]: file for file in obj["spec"]["config"]["storage"]["files"]}


def test_contains_the_tree_host_config_and_image():
    carried = files(ours())
    assert set(carried) == {
        "/usr/local/bin/dpu-agent",
        "/etc/dpu-network-operator/host-config.json",
        "/etc/dpu-network-operator/agent-image.env",
    }
    texts = {path: ignition.decode(file["contents"]).decode() for path, file in carried.items()}
    assert HostConfig.from_json(texts["/etc/dpu-network-operator/host-config.json"]) == HostConfig()
    assert texts["/etc/dpu-network-operator/agent-image.env"] == f"DPU_AGENT_IMAGE={IMAGE}\n"
    assert carried["/usr/local/bin/dpu-agent"]["mode"] == 493
    assert carried["/etc/dpu-network-operator/host-config.json"]["mode"] == 420


def test_units_are_enabled_and_folders_become_drop_ins():
    unit = b"[Service]\nExecStart=/bin/true\n"
    tree = {
        "/etc/systemd/system/a.service": mc.TreeFile(0o644, unit),
        "/etc/systemd/system/b.service": mc.TreeFile(0o644, unit + b"[Install]\nWantedBy=multi-user.target\n"),
        "/etc/systemd/system/ovs-vswitchd.service.d/10-dpu.conf": mc.TreeFile(0o644, b"[Service]\nNice=1\n"),
    }
    made = mc.machine_config(infra_with(config()), tree=tree, host_config=HostConfig(), agent_image=IMAGE)
    assert made["spec"]["config"]["systemd"]["units"] == [
        {"name": "a.service", "contents": unit.decode()},
        {"name": "b.service", "contents": unit.decode() + "[Install]\nWantedBy=multi-user.target\n", "enabled": True},
        {"name": "ovs-vswitchd.service", "dropins": [{"name": "10-dpu.conf", "contents": "[Service]\nNice=1\n"}]},
    ]


def test_output_is_independent_of_input_order():
    world = infra_with(config())
    backwards = dict(reversed(list(TREE.items())))
    again = mc.machine_config(world, tree=backwards, host_config=HostConfig(), agent_image=IMAGE)
    assert json.dumps(again) == json.dumps(ours())


def test_changed_host_config_changes_the_hash():
    def mark(obj):
        return str(obj["metadata"]["annotations"][HASH_ANNOTATION])

    assert mark(ours()) != mark(ours(host=HostConfig(mode=Mode.REPORT_ONLY)))


@pytest.mark.parametrize(
    "image",
    [
        "",
        "quay.io/x",
        "quay.io/x:v1\nA=b",
        "quay.io/x:v1 --privileged",
        "$(id):v1",
        "-v:1",
        "https://quay.io/x:v1",
        "docker://quay.io/x:v1",
        "quay.io/X:v1",
        "'quay.io/x:v1'",
    ],
)
def test_invalid_or_unsafe_image_is_rejected(image):
    with pytest.raises(UserError, match="Set RELATED_IMAGE_AGENT"):
        mc.machine_config(infra_with(config()), tree=TREE, host_config=HostConfig(), agent_image=image)


def test_invalid_tree_is_rejected():
    tree = {"/etc/systemd/system/a.service": mc.TreeFile(0o644, b"garbage")}
    with pytest.raises(UserError, match=r"unit a\.service: has no section"):
        mc.machine_config(infra_with(config()), tree=tree, host_config=HostConfig(), agent_image=IMAGE)


CORRUPTIONS = {
    "no role": (lambda m: m["metadata"].pop("labels"), "no label"),
    "a key beside config": (lambda m: m["spec"].update(configs={}), "unknown key configs"),
    "a misspelt section": (lambda m: m["spec"]["config"].update(system={}), "unknown key system"),
    "an Ignition section": (lambda m: m["spec"]["config"]["ignition"].update(config={}), "unknown key config"),
    "no version": (lambda m: m["spec"]["config"].update(ignition={}), "version"),
    "a user": (lambda m: m["spec"]["config"].update(passwd={"users": [{"name": "x"}]}), "passwd"),
    "Ignition kernel arguments": (
        lambda m: m["spec"]["config"].update(kernelArguments={"shouldExist": ["a"]}),
        "use spec.kernelArguments",
    ),
    "a link": (lambda m: m["spec"]["config"]["storage"].update(links=[{"path": "/a"}]), "links"),
    "a relative path": (lambda m: files(m)["/usr/local/bin/dpu-agent"].update(path="a/b"), "absolute"),
    "a path with ..": (
        lambda m: files(m)["/usr/local/bin/dpu-agent"].update(path="/a/../b"),
        "absolute and normalized",
    ),
    "the force file": (
        lambda m: files(m)["/usr/local/bin/dpu-agent"].update(path="/run/machine-config-daemon-force"),
        "own switch",
    ),
    "an octal mode as text": (lambda m: files(m)["/usr/local/bin/dpu-agent"].update(mode="0755"), "mode"),
    "a misspelt file key": (lambda m: files(m)["/usr/local/bin/dpu-agent"].update(content={}), "unknown key content"),
    "headers": (
        lambda m: files(m)["/usr/local/bin/dpu-agent"]["contents"].update(httpHeaders=[]),
        "unknown key contents.httpHeaders",
    ),
    "xz": (lambda m: files(m)["/usr/local/bin/dpu-agent"]["contents"].update(compression="xz"), "other than gzip"),
    "not gzip": (lambda m: files(m)["/usr/local/bin/dpu-agent"]["contents"].update(compression="gzip"), "is not gzip"),
    "broken base64": (
        lambda m: files(m)["/usr/local/bin/dpu-agent"].update(contents={"source": "data:;base64,a"}),
        "broken base64",
    ),
    "a data URL without comma": (
        lambda m: files(m)["/usr/local/bin/dpu-agent"].update(contents={"source": "data:abc"}),
        "not a data URL",
    ),
    "a path for a source": (
        lambda m: files(m)["/usr/local/bin/dpu-agent"].update(contents={"source": "/a,b"}),
        "not a data URL",
    ),
    "a number for a source": (
        lambda m: files(m)["/usr/local/bin/dpu-agent"].update(contents={"source": 1}),
        "not a data URL",
    ),
    "a negative mode": (lambda m: files(m)["/usr/local/bin/dpu-agent"].update(mode=-1), "mode"),
    "a mode that is true": (lambda m: files(m)["/usr/local/bin/dpu-agent"].update(mode=True), "mode"),
    "enable instead of enabled": (
        lambda m: m["spec"]["config"]["systemd"]["units"][0].update(enable=True),
        "unknown key enable",
    ),
    "a duplicate unit": (
        lambda m: m["spec"]["config"]["systemd"].update(units=m["spec"]["config"]["systemd"]["units"] * 2),
        "twice",
    ),
    "a drop-in without .conf": (
        lambda m: m["spec"]["config"]["systemd"]["units"].append(
            {"name": "x.service", "dropins": [{"name": "a", "contents": "[Unit]\n"}]}
        ),
        "does not end in .conf",
    ),
    "a misspelt drop-in key": (
        lambda m: m["spec"]["config"]["systemd"]["units"].append(
            {"name": "x.service", "dropins": [{"name": "a.conf", "content": "", "contents": "[Unit]\n"}]}
        ),
        "drop-in with the unknown key content",
    ),
    "a line that is not an assignment": (
        lambda m: m["spec"]["config"]["systemd"]["units"].append({"name": "x.service", "contents": "[Unit]\nAfter\n"}),
        "no assignment in line 2",
    ),
    "an unfinished header": (
        lambda m: m["spec"]["config"]["systemd"]["units"].append({"name": "x.service", "contents": "[Unit\nA=b\n"}),
        "unfinished section header",
    ),
    "a setting before any section": (
        lambda m: m["spec"]["config"]["systemd"]["units"].append({"name": "x.service", "contents": "A=b\n[Unit]\n"}),
        "no section before line 1",
    ),
    "too large for a pool": (
        lambda m: files(m)["/usr/local/bin/dpu-agent"].update(contents={"source": "data:," + "a" * 1_600_000}),
        "larger than",
    ),
}


@pytest.mark.parametrize("case", CORRUPTIONS)
def test_lint_finds_each_mistake(case):
    corrupt, expected = CORRUPTIONS[case]
    corrupted = copy.deepcopy(ours())
    corrupt(corrupted)
    found = mc.verify(corrupted)
    assert expected in " ".join(found), found


def test_lint_handles_continued_lines_and_comments():
    text = "# c\n[Service]\nExecStart=/bin/sh \\\n  ; a comment between\n  -c true\n\n; d\nNice=1\n"
    assert list(ignition.unit_problems(text)) == []


def test_ours_is_found_in_a_reencoded_rendering():
    own_config = ours()
    merged = rendered(own_config)
    for file in merged["spec"]["config"]["storage"]["files"]:
        packed = base64.b64encode(gzip.compress(ignition.decode(file["contents"]))).decode()
        file["contents"] = {"source": f"data:text/plain;base64,{packed}", "compression": "gzip"}
    assert mc.ours_in(merged, own_config)


LOSSES = {
    "a file is gone": (
        lambda c: c["storage"].update(files=c["storage"]["files"][:-1]),
        "file /usr/local/bin/dpu-agent",
    ),
    "a file has another mode": (lambda c: c["storage"]["files"][-1].update(mode=420), "file /usr/local/bin/dpu-agent"),
    "a file has another content": (
        lambda c: c["storage"]["files"][-1].update(contents={"source": "data:,x"}),
        "file /usr/local/bin/dpu-agent",
    ),
    "a file cannot be read": (
        lambda c: c["storage"]["files"][-1].update(contents={"source": "http://x"}),
        "file /usr/local/bin/dpu-agent",
    ),
    "the unit is gone": (lambda c: c["systemd"].update(units=[]), "unit dpu-agent.service"),
    "the unit differs": (lambda c: c["systemd"]["units"][0].update(contents="[Unit]\n"), "unit dpu-agent.service"),
    "the unit is disabled": (lambda c: c["systemd"]["units"][0].update(enabled=False), "unit dpu-agent.service"),
    "the unit is masked": (lambda c: c["systemd"]["units"][0].update(mask=True), "unit dpu-agent.service"),
    "there is no configuration": (lambda c: c.clear(), "file "),
}


@pytest.mark.parametrize("case", LOSSES)
def test_part_missing_from_the_rendering_is_named(case):
    lose, expected = LOSSES[case]
    merged = copy.deepcopy(rendered(ours()))
    lose(merged["spec"]["config"])
    assert mc.missing_in(merged, ours()).startswith(expected)
    assert not mc.ours_in(merged, ours())


def test_drop_in_missing_from_the_rendering_is_named():
    path = "/etc/systemd/system/ovs-vswitchd.service.d/10-dpu.conf"
    tree = {**TREE, path: mc.TreeFile(0o644, b"[Service]\nNice=1\n")}
    own_config = mc.machine_config(infra_with(config()), tree=tree, host_config=HostConfig(), agent_image=IMAGE)
    assert mc.ours_in(rendered(own_config), own_config)
    assert mc.missing_in(rendered(ours()), own_config) == "drop-in ovs-vswitchd.service.d/10-dpu.conf"


def test_tree_is_read_from_checkout_or_environment(tmp_path):
    assert set(load_tree({})) == {
        "/etc/systemd/system/dpu-agent-boot.service",
        "/etc/systemd/system/dpu-agent-image.service",
        "/etc/systemd/system/dpu-agent.service",
        "/etc/udev/rules.d/82-dpu-network-operator.rules",
        "/usr/local/bin/dpu-agent",
        "/usr/local/bin/dpu-agent-image",
        "/usr/local/share/dpu-network-operator/dpu-agent-removal.service",
    }
    (tmp_path / "etc").mkdir()
    (tmp_path / "etc" / "a").write_text("a")
    (tmp_path / "etc" / "a").chmod(0o600)
    (tmp_path / "etc" / "b").write_text("b")
    (tmp_path / "etc" / "b").chmod(0o700)
    (tmp_path / "README.md").write_text("not for the DPU")
    configured = load_tree({"DPU_SYSTEMD_TREE": str(tmp_path)})
    assert dict(configured) == {"/etc/a": mc.TreeFile(0o644, b"a"), "/etc/b": mc.TreeFile(0o755, b"b")}


def test_machine_config_is_under_64_kib():
    complete = mc.machine_config(infra_with(config()), tree=load_tree({}), host_config=HostConfig(), agent_image=IMAGE)
    assert len(json.dumps(complete)) < 64 * 1024


def test_missing_or_empty_tree_is_an_error(tmp_path):
    for folder in (tmp_path, tmp_path / "none"):
        with pytest.raises(UserError, match="Set DPU_SYSTEMD_TREE"):
            load_tree({"DPU_SYSTEMD_TREE": str(folder)})


def test_the_console_wrapper_is_executable_on_the_dpu():
    assert load_tree({})["/usr/local/bin/dpu-agent"].mode == 0o755


def test_spec_is_independent_of_the_owner():
    one, two = (infra_with(config(namespace=space)) for space in ("a", "b"))
    assert ours(one)["spec"] == ours(dataclasses.replace(two, live_complete=True))["spec"]

"""The tables in docs/ovnkube-reference.md match the manifests and the code."""

import pytest

from dpu_operator.plan.objects import manifest
from dpu_operator.plan.ovnkube import settings
from dpu_operator.plan.ovnkube.flags import FLAG_RULES
from tests.unit.docpages import code_spans, page, rows, section

TEXT = page("ovnkube-reference.md")
CENTRAL, INTERCONNECT = (
    manifest(f"ovnkube-node-{name}")["spec"]["template"]["spec"] for name in ("central", "interconnect")
)


def test_argument_table_lists_all_special_cases():
    shown = {
        name: tuple(row[1:])
        for row in rows(section(TEXT, "## Settings"))
        for name in code_spans(row[0])
        if name[:2] == "--"
    }
    wanted = {f"--{name}": (rule.how.value, rule.why) for name, rule in FLAG_RULES.items() if rule.how.value != "key"}
    assert shown == wanted


def test_omitted_settings_table_matches_the_code():
    shown = dict(rows(section(TEXT, "## What is left out")))
    wanted = {f"`[{s}] {key}`": why.partition(": ")[2] for (s, key), why in settings._OMITTED.items()}
    assert shown.keys() == {*wanted, "`[hybridoverlay]`"}
    assert all(shown[name] == why for name, why in wanted.items())


def named(pod, name):
    return next((c for c in (*pod["containers"], *pod["initContainers"]) if c["name"] == name), None)


def test_container_table_matches_the_manifests():
    seen = set()
    for names, central, interconnect, privileges, ready in [
        r for r in rows(section(TEXT, "## The pods")) if len(r) == 5
    ]:
        for name in code_spans(names):
            seen.add(name)
            found = {pod: named(PODS[pod], name) for pod in PODS if named(PODS[pod], name)}
            if not name.startswith("ovnkube"):
                assert (central.startswith("yes"), interconnect.startswith("yes")) == tuple(p in found for p in PODS), (
                    name
                )
            for container in found.values():
                context = container["securityContext"]
                given = "privileged" if context.get("privileged") else context["capabilities"].get("add", ["none"])
                assert [privileges.strip("`")] == given or privileges == given, name
                assert ("readinessProbe" in container) is (ready != "none" and "(init)" not in names), name
    assert seen == {c["name"] for pod in PODS.values() for c in (*pod["containers"], *pod["initContainers"])}


PODS = {"central": CENTRAL, "interconnect": INTERCONNECT}


@pytest.mark.parametrize("pod", PODS)
def test_host_path_table_matches_the_manifests(pod):
    wanted = {}
    for volume in PODS[pod]["volumes"]:
        if "hostPath" in volume:
            wanted[volume["hostPath"]["path"]] = {
                mount["mountPath"]
                for container in PODS[pod]["containers"]
                for mount in container["volumeMounts"]
                if mount["name"] == volume["name"]
            }
    shown = {
        host.strip("`"): set(code_spans(inside))
        for host, inside, where in [r for r in rows(section(TEXT, "## The pods")) if len(r) == 3]
        if where == "all" or where.startswith(pod)
    }
    assert shown == wanted


def test_probe_timings_match_the_manifests():
    for pod in PODS.values():
        probe = pod["containers"][-1]
        startup = probe["startupProbe"]
        assert f"{startup['periodSeconds'] * startup['failureThreshold']} s" in TEXT
        assert f"every {probe['livenessProbe']['periodSeconds']} s" in TEXT

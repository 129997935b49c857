"""`add-tenant --grant-consent`. tests/install/test_tutorial.py runs it on real API servers."""

import itertools
import json

import pytest
import yaml

from dpu_operator.commands.hosts.operator_rbac import BINDING_LABEL, NODE_POLICY_REF
from dpu_operator.hosts.plan.names import (
    ATTACHMENT_REF,
    MACHINE_CONFIG_REF,
    MANAGER,
    OFFLOAD_REF,
    POOL_REF,
    SRIOV_CONFIG_REF,
)
from dpu_operator.hosts.plan.ownership import is_ours
from dpu_operator.hosts.plan.tenant_objects import DEVICE_PLUGIN_GATE, RESOURCE_KEY
from dpu_operator.kube.client import ApiError, Unreachable
from dpu_operator.model.fields import labels_of
from dpu_operator.model.kinds import CLUSTER_ROLE_BINDING, NODE, OVN_KUBE_CONFIG, SRIOV_NODE_STATE
from dpu_operator.model.objects import SRIOV_NAMESPACE, Ref, ref_of
from dpu_operator.plan.diff import differences
from dpu_shared import console
from tests.unit.operator.cli_runner import run
from tests.unit.operator.commands.add_tenant.sibling_resource import add_sibling
from tests.unit.operator.hosts.unprepared_clusters import obj, port
from tests.unit.operator.operator_stage import CONFIG

GRANT = "--grant-consent"
BINDING = Ref(CLUSTER_ROLE_BINDING, None, MANAGER)


@pytest.fixture(autouse=True)
def _unprepared(site):
    for ref in (POOL_REF, MACHINE_CONFIG_REF, ATTACHMENT_REF, OFFLOAD_REF, SRIOV_CONFIG_REF):
        site.tenant.remove(ref)
    spec = {"disablePlugins": ["other"], "featureGates": {"other": True}, "logLevel": 2}
    site.tenant.put(obj(SRIOV_CONFIG_REF.kind, "default", SRIOV_NAMESPACE, spec=spec))


def manifests(site, capsys, *options):
    return list(yaml.safe_load_all(run(capsys, "hosts", "manifests", "-f", str(site.file), *options)[1]))


def assert_applied(site, objects):
    assert [each for obj in objects for each in differences(obj, site.tenant.objects[ref_of(obj)])] == []


def node_rules(site):
    return str(site.tenant.objects[NODE_POLICY_REF]["spec"]["validations"])


def test_consent_is_applied_only_on_request(site, capsys):
    assert "root" not in site.add_tenant()
    assert not {BINDING, POOL_REF, OFFLOAD_REF} & site.tenant.objects.keys()
    assert "reboot every worker of the tenant" in site.add_tenant(GRANT)
    assert_applied(site, manifests(site, capsys))


def test_settings_come_first_and_bindings_after_their_limits(site, capsys):
    site.add_tenant(GRANT)
    expected = [SRIOV_CONFIG_REF, OFFLOAD_REF, *map(ref_of, manifests(site, capsys))]
    assert [ref for _, ref, _ in site.tenant.writes if ref in expected] == expected
    kinds = [ref.kind.kind for ref in expected]
    assert not any("Policy" in kind for kind in kinds[kinds.index("ClusterRole") :])


def test_other_fields_are_kept(site):
    site.tenant.put(obj(OFFLOAD_REF.kind, OFFLOAD_REF.name, OFFLOAD_REF.namespace, data={"other": "x"}))
    site.tenant.put(obj(POOL_REF.kind, POOL_REF.name, spec={"paused": True}))
    site.add_tenant(GRANT)
    assert site.tenant.objects[SRIOV_CONFIG_REF]["spec"] == {
        "disablePlugins": ["other", "mellanox"],
        "featureGates": {"other": True, DEVICE_PLUGIN_GATE: False},
        "logLevel": 2,
    }
    assert site.tenant.objects[OFFLOAD_REF]["data"] == {"other": "x", RESOURCE_KEY: "openshift.io/mgmtvf"}
    pool = site.tenant.objects[POOL_REF]
    assert (pool["spec"]["paused"], is_ours(pool)) == (True, False)


def test_firmware_plugin_stays_for_another_card(site):
    cards = {"interfaces": [port(deviceID="101d", numVfs=4)]}
    site.tenant.put(obj(SRIOV_NODE_STATE, "worker-0", SRIOV_NAMESPACE, status=cards))
    assert "keeps its plugin mellanox" in site.add_tenant(GRANT)
    assert site.tenant.objects[SRIOV_CONFIG_REF]["spec"]["disablePlugins"] == ["other"]


def test_second_run_changes_nothing_in_the_tenant(site):
    site.add_tenant(GRANT)
    assert site.add_tenant_as_json(GRANT)["changes"]["tenant"] == []


def test_interrupted_runs_continue(site, capsys):
    """Each run gets one object further."""
    written = set()

    async def lose_connection(ref):
        if ref not in written:
            written.add(ref)
            raise Unreachable("the connection was lost")

    site.tenant.gate = lose_connection
    for runs in itertools.count():
        if site.run(GRANT, "--yes")[0] == 0:
            break
        assert CONFIG not in site.infra.objects
        assert runs <= len(written)
    assert BINDING in written
    assert_applied(site, manifests(site, capsys))


@pytest.mark.parametrize(("options", "code"), [((), 0), ((GRANT,), 1)])
def test_consent_needs_a_terminal_or_yes(site, options, code):
    assert site.run(*options)[0] == code
    assert bool(site.tenant.writes) == (code == 0)


@pytest.mark.parametrize("confirms", [True, False])
def test_one_prompt_follows_what_is_granted(site, monkeypatch, capsys, confirms):
    shown = []
    monkeypatch.setattr("sys.stdin.isatty", lambda: True)
    monkeypatch.setattr(console, "confirm", lambda _: shown.append(capsys.readouterr().out) or confirms)
    site.run(GRANT)
    (before,) = shown
    assert "amounts to root" in before
    assert "hands over dpu-host-0, dpu-host-1 and dpu-host-2" in before
    assert (BINDING in site.tenant.objects, bool(site.tenant.writes)) == (confirms, confirms)


@pytest.mark.parametrize("ref", [SRIOV_CONFIG_REF, OFFLOAD_REF], ids=str)
def test_edit_during_the_prompt_is_not_overwritten(site, ref):
    edited = obj(ref.kind, ref.name, ref.namespace, spec={"disablePlugins": ["new"]})

    async def edit(_):
        site.tenant.put(edited)

    site.before_each_write(edit)
    assert f"has just changed {ref}" in site.add_tenant(GRANT, code=1)
    assert (site.tenant.objects[ref]["spec"], BINDING in site.tenant.objects) == (edited["spec"], False)


def test_limit_to_named_hosts_is_kept(site, capsys):
    site.add_tenant(GRANT)
    assert "dpu-host-0" not in node_rules(site)
    for options in (("--named-hosts",), ()):
        assert "reboot dpu-host-0, dpu-host-1 and dpu-host-2" in site.add_tenant(GRANT, *options)
        assert_applied(site, manifests(site, capsys, "--named-hosts"))


def test_consent_covers_the_tenants_other_resources(site):
    add_sibling(site)
    site.infra.patch_now(Ref(OVN_KUBE_CONFIG, "tenant-2", "cluster"), {"spec": {"hosts": {"names": ["other-host"]}}})
    site.add_tenant(GRANT, "--named-hosts")
    assert "other-host" in node_rules(site)


def test_reboot_of_served_hosts_is_announced(site):
    assert "configuration reboots" not in site.add_tenant(GRANT, "--dry-run")
    site.tenant.patch_now(
        Ref(NODE, None, "dpu-host-1"), {"metadata": {"labels": {"node-role.kubernetes.io/dpu-host": ""}}}
    )
    assert "configuration reboots dpu-host-1." in site.add_tenant(GRANT)
    site.stated["spec"]["hosts"]["maxUnavailable"] = 2
    shown = site.add_tenant(GRANT)
    assert ("spec.maxUnavailable is 2, was 1" in shown, "configuration reboots" in shown) == (True, False)


def test_dry_run_prints_objects_and_commands(site, capsys):
    _, out, _ = site.run(GRANT, "--dry-run")
    printed = list(yaml.safe_load_all(out))
    assert [each for each in manifests(site, capsys) if each not in printed] == []
    assert any(BINDING_LABEL in labels_of(each) for each in printed)
    assert json.dumps(["other", "mellanox"], separators=(",", ":")) in out
    assert "kubectl create configmap hardware-offload-config" in out
    assert (site.tenant.writes, site.infra.writes) == ([], [])


def test_tenant_without_the_sriov_operator_is_not_changed(site):
    site.tenant.refuse = lambda _, ref: ApiError(404, "NotFound", "") if ref.kind == SRIOV_CONFIG_REF.kind else None
    assert "Install the SR-IOV Network Operator" in site.add_tenant(GRANT, code=3)
    assert (site.tenant.writes, site.infra.writes) == ([], [])
    site.add_tenant()


def test_options_need_what_they_refer_to(site):
    assert "needs --grant-consent" in site.add_tenant("--named-hosts", code=2)
    del site.stated["spec"]["hosts"]
    assert "spec.hosts, which the OVNKubeConfig does not have" in site.add_tenant(GRANT, code=1)

"""No documented command or file removes another owner's field, or keeps one that Git has removed."""

import json
import subprocess

import pytest
import yaml

from dpu_operator import cli
from dpu_operator.plan import field_owners
from tests.cluster.added_tenant import SPACE, add_tenant, bare  # noqa: F401 - fixtures
from tests.cluster.printed_files import follow_comments
from tests.cluster.spec_hosts_site import GIT
from tools import yamlfiles
from tools.lab.cluster.client import kind_of, name_of, namespace_of
from tools.lab.hosts import sriov_operator, workers
from tools.lab.stage import CONFIG, config
from tools.programs import binaries

APPLIES = {"client-side": (), "server-side": ("--server-side", "--field-manager=argocd-controller")}
OFFLOAD = ("v1/ConfigMap", "hardware-offload-config", "openshift-network-operator")
FIRST = {"names": ["a", "b"], "takeBack": ["c"], "paused": True, "selector": {"matchLabels": {"rack": "7", "row": "1"}}}
SECOND = {"names": ["a"], "selector": {"matchLabels": {"rack": "7"}}}
DEFAULTS = {"attempt": 1, "maxUnavailable": 1, "paused": False, "timeoutSeconds": 3600, "verification": "Enabled"}


def apply(cluster, how, text):
    argv = [binaries.path("kubectl"), f"--kubeconfig={cluster.admin_kubeconfig}", "apply", *APPLIES[how], "-f", "-"]
    done = subprocess.run(argv, input=text, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr


@pytest.fixture
def tenant(idle):
    idle.lab.start_hosts()
    yield idle.lab.tenant
    for item in yamlfiles.everything(GIT / "tenant" / "hosts.yaml"):
        idle.lab.tenant.admin.delete(kind_of(item), name_of(item), namespace_of(item))
    idle.lab.stop_hosts()


def test_tenants_settings_outlast_every_way_to_prepare_it(idle, tenant, tmp_path, capsys):
    admin, file = tenant.admin, tmp_path / "printed.yaml"
    offload = admin.get(*OFFLOAD)["data"]
    kubeconfigs = (
        f"--tenant-kubeconfig={tenant.admin_kubeconfig}",
        f"--infra-kubeconfig={idle.lab.infra.admin_kubeconfig}",
    )
    resource = ("-f", str(GIT / "infra" / "ovnkubeconfig.yaml"))

    def settings():
        return admin.get(sriov_operator.CONFIG, "default", workers.SRIOV)["spec"]

    for how in APPLIES:
        for words in (("manifests",), ("prepare", "--print=yaml", *kubeconfigs), ("prepare", "--yes", *kubeconfigs)):
            admin.delete(sriov_operator.CONFIG, "default", workers.SRIOV)
            own = sriov_operator.settings(featureGates={"metricsExporter": True})
            apply(tenant, how, json.dumps(own))
            assert cli.main(["hosts", *words, *resource]) == 0
            file.write_text(capsys.readouterr().out)
            if "--yes" not in words:
                assert follow_comments(tenant, file)
                apply(tenant, "server-side", file.read_text())
            gates = {"metricsExporter": True, "blockDevicePluginUntilConfigured": False}
            assert settings() == own["spec"] | {"featureGates": gates, "disablePlugins": ["mellanox"]}, (how, words)
            del own["spec"]["enableInjector"]
            apply(tenant, how, json.dumps(own))
            assert ("enableInjector" in settings(), settings()["featureGates"]) == (False, gates), (how, words)
    assert admin.get(*OFFLOAD)["data"] == offload


def live(stage):
    return stage.resource(SPACE)["spec"].get("hosts")


def commit(stage, how, **spec):
    apply(stage.lab.infra, how, yaml.safe_dump(config(SPACE, **spec)))


def recreate(stage):
    admin = stage.lab.infra.admin
    admin.delete(CONFIG, "cluster", SPACE)
    stage.wait(lambda: admin.find(CONFIG, "cluster", SPACE) is None, "the resource to be deleted", 90)


def test_git_removes_what_add_tenant_has_set(bare, add_tenant, tmp_path, capsys):  # noqa: F811
    bare.wait(lambda: add_tenant(hosts=FIRST)[0] == 0, "the operator to be active")
    assert "spec.hosts.takeBack is removed" in add_tenant(hosts=SECOND)[1]
    assert live(bare) == DEFAULTS | SECOND
    add_tenant()
    assert live(bare) is None

    for how in APPLIES:
        add_tenant(hosts=FIRST)
        bare.process.terminate()  # only the command's own release counts
        commit(bare, how, hosts=FIRST)
        commit(bare, how, hosts=SECOND)
        assert live(bare) == DEFAULTS | SECOND, how
        code, _, warning = add_tenant(hosts=FIRST)
        assert (code, "leaves spec.hosts.names" in warning, live(bare)) == (0, True, DEFAULTS | SECOND), how
        commit(bare, how)
        assert live(bare) is None, how
        bare.process.start()
        recreate(bare)

    add_tenant(hosts=SECOND)
    commit(bare, "server-side", hosts=SECOND)
    bare.lab.infra.admin.patch(CONFIG, "cluster", {"spec": {"hosts": {"takeBack": ["c"]}}}, SPACE)
    kubeconfigs = [f"--{name}-kubeconfig={getattr(bare.lab, name).admin_kubeconfig}" for name in ("infra", "tenant")]
    assert cli.main(["hosts", "preview", "-f", str(tmp_path / "config.yaml"), *kubeconfigs]) == 0
    assert "has set spec.hosts.takeBack in the cluster" in capsys.readouterr().err


def test_operator_ends_the_ownership_that_0_3_0_has_left(bare, add_tenant):  # noqa: F811
    bare.wait(lambda: add_tenant()[0] == 0, "the operator to be active")
    recreate(bare)
    bare.process.terminate()
    as_0_3_0 = ("--server-side", f"--field-manager={field_owners.MANAGER}")
    with pytest.MonkeyPatch.context() as patch:
        patch.setitem(APPLIES, "0.3.0", as_0_3_0)
        commit(bare, "0.3.0", hosts=FIRST, hostConfig={"mode": "ReportOnly"})
    assert bare.resource(SPACE)["status"] == {"observedGeneration": 0}, "kstatus must not take it for current"
    commit(bare, "server-side", hosts=FIRST, hostConfig={"mode": "ReportOnly"})
    commit(bare, "server-side", hosts={key: FIRST[key] for key in ("names", "selector")})
    assert live(bare) == DEFAULTS | FIRST

    bare.process.start()
    left_over = "add-tenant has set spec.hosts.paused and spec.hosts.takeBack, which Git's file lacks"
    bare.wait_condition("HostsRolledOut", "False", namespace=SPACE, reason="FieldLeftOver", contains=left_over)
    bare.wait(lambda: "spec.hostConfig.mode" in str(bare.lab.infra.admin.list("v1/Event", SPACE)), "the Event")
    commit(bare, "server-side", hosts=SECOND)
    assert (live(bare)["names"], live(bare)["selector"]) == (SECOND["names"], SECOND["selector"])

    assert "spec.hostConfig is removed; spec.hosts.paused is removed" in add_tenant(hosts=SECOND)[1]
    assert live(bare) == DEFAULTS | SECOND
    bare.wait_condition("HostsRolledOut", "False", namespace=SPACE, reason="HostAwaitsDpu")
    commit(bare, "server-side")
    assert live(bare) is None

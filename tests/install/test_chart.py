"""The chart, without a cluster: it matches the plain manifests and rejects invalid values."""

import itertools
import re

import pytest
import yaml

from dpu_operator.kube.leader import Times
from tests.install.helm import IMAGES, RELEASE, Helm
from tools.lab.stage import CHARTS, manifests

KEPT = {"helm.sh/resource-policy": "keep"}
OWN_PODS = {"Deployment", "Job"}


@pytest.fixture(scope="module")
def helm(tmp_path_factory):
    return Helm(tmp_path_factory.mktemp("helm"))


def rendered(helm, *args, namespace=RELEASE):
    text = helm("template", RELEASE, str(CHARTS), "-n", namespace, *IMAGES, *args)
    return [item for item in yaml.safe_load_all(text) if item]


def sources(namespace):
    """Return the plain manifests, moved to another namespace."""
    texts = [path.read_text() for path in manifests()]
    moved = [text.replace("namespace: dpu-network-operator", f"namespace: {namespace}") for text in texts]
    return [item for text in moved for item in yaml.safe_load_all(text)]


def known(items):
    return {(item["kind"], item["metadata"].get("namespace", ""), item["metadata"]["name"]): item for item in items}


def test_chart_passes_lint(helm):
    assert "0 chart(s) failed" in helm("lint", "--strict", str(CHARTS))


def test_example_values_are_accepted(helm):
    made = rendered(helm, "--values", str(CHARTS.parents[1] / "examples/helm-values.yaml"))
    assert "PrometheusRule" in {item["kind"] for item in made}


@pytest.mark.parametrize("namespace", [RELEASE, "elsewhere"])
def test_crd_and_rbac_match_plain_manifests(helm, namespace):
    made = known(rendered(helm, namespace=namespace))
    wanted = known([item for item in sources(namespace) if item["kind"] != "Namespace"])
    for key, item in wanted.items():
        if item["kind"] == "CustomResourceDefinition":
            item["metadata"]["annotations"] = KEPT
        assert made.pop(key) == item
    added = {key for key, item in made.items() if "helm.sh/hook" not in item["metadata"].get("annotations", {})}
    assert added == {("Deployment", namespace, RELEASE), ("NetworkPolicy", namespace, RELEASE)}


@pytest.mark.parametrize("namespace", [RELEASE, "elsewhere"])
def test_monitoring_matches_plain_manifests(helm, namespace):
    without, made = (known(rendered(helm, *on, namespace=namespace)) for on in ((), ("--set", "monitoring=true")))
    (monitor,) = [item for item in made.values() if item["kind"] == "ServiceMonitor"]
    tls = monitor["spec"]["endpoints"][0]["tlsConfig"]
    assert tls["serverName"] == f"{RELEASE}-metrics.{namespace}.svc"
    tls["serverName"] = f"{RELEASE}-metrics.{RELEASE}.svc"
    text = "---\n".join(path.read_text() for path in (CHARTS / "monitoring").iterdir())
    moved = text.replace("namespace: dpu-network-operator", f"namespace: {namespace}")
    assert {key: item for key, item in made.items() if key not in without} == known(list(yaml.safe_load_all(moved)))


@pytest.mark.parametrize(("reader", "namespace"), [("console", "openshift-config-managed"), ("grafana", "elsewhere")])
def test_dashboard_matches_plain_manifest(helm, reader, namespace):
    wanted = ("--set", f"dashboards.{reader}=true")
    without, made = (known(rendered(helm, *on, namespace="elsewhere")) for on in ((), wanted))
    ((key, item),) = [(key, item) for key, item in made.items() if key not in without]
    plain = yaml.safe_load((CHARTS / f"dashboards/{reader}.yaml").read_text())
    assert item == plain
    assert key[1] in {namespace, ""}, "Helm installs objects without a namespace into the release's namespace"


def test_admission_policy_needs_support_and_value(helm):
    supported = ("--api-versions", "admissionregistration.k8s.io/v1/ValidatingAdmissionPolicy")
    key = ("ValidatingAdmissionPolicy", "", RELEASE)
    (match,) = known(rendered(helm, *supported, namespace="elsewhere"))[key]["spec"]["matchConditions"]
    assert f"'system:serviceaccount:elsewhere:{RELEASE}'" in match["expression"]
    assert key not in known(rendered(helm))
    assert key not in known(rendered(helm, *supported, "--set", "admissionPolicy=false"))


def test_network_policy_admits_only_the_metrics_port(helm):
    items = known(rendered(helm))
    policy = items["NetworkPolicy", RELEASE, RELEASE]["spec"]
    pod = items["Deployment", RELEASE, RELEASE]["spec"]["template"]
    ports = {port["name"]: port["containerPort"] for port in pod["spec"]["containers"][0]["ports"]}
    assert policy["podSelector"]["matchLabels"].items() <= pod["metadata"]["labels"].items()
    assert policy["ingress"] == [{"ports": [{"protocol": "TCP", "port": ports["metrics"]}]}]
    assert ("NetworkPolicy", RELEASE, RELEASE) not in known(rendered(helm, "--set", "networkPolicy=false"))


def test_operator_has_a_memory_limit(helm):
    pod = known(rendered(helm))["Deployment", RELEASE, RELEASE]["spec"]["template"]
    resources = pod["spec"]["containers"][0]["resources"]
    assert (resources["requests"]["memory"], resources["limits"]) == ("192Mi", {"memory": "1Gi"})


def test_daemon_set_mode_has_no_openshift_rbac(helm):
    items = rendered(helm, "--set", "hostConfiguration=DaemonSet")
    roles = [item for item in items if item["kind"] == "ClusterRole" and "ovnkube-node" not in item["metadata"]["name"]]
    groups = {group for role in roles for rule in role["rules"] for group in rule["apiGroups"]}
    assert {group for group in groups if "openshift.io" in group} == {"dpu.openshift.io"}
    assert {item["metadata"].get("namespace", RELEASE) for item in items} == {RELEASE}, (
        "no other namespace is known to exist"
    )
    (deployment,) = [item for item in items if item["kind"] == "Deployment"]
    (container,) = deployment["spec"]["template"]["spec"]["containers"]
    assert container["args"][-2:] == ["--host-configuration", "DaemonSet"]


@pytest.mark.parametrize(("method", "count"), [("DaemonSet", 1), ("MachineConfig", 0)])
def test_own_pull_secret_is_readable_only_without_openshift(helm, method, count):
    items = rendered(helm, "--set", f"hostConfiguration={method}")
    rules = [
        rule for item in items if item["kind"] == "Role" for rule in item["rules"] if "secrets" in rule["resources"]
    ]
    wanted = {"apiGroups": [""], "resources": ["secrets"], "resourceNames": ["pull-secret"], "verbs": ["get"]}
    assert rules == [wanted] * count


def test_operator_pods_are_unprivileged_and_read_only(helm):
    specs = [item["spec"]["template"]["spec"] for item in rendered(helm) if item["kind"] in OWN_PODS]
    assert len(specs) == 2
    for spec in specs:
        assert spec["securityContext"] == {"runAsNonRoot": True, "seccompProfile": {"type": "RuntimeDefault"}}
        (container,) = spec["containers"]
        assert container["securityContext"] == {
            "allowPrivilegeEscalation": False, "readOnlyRootFilesystem": True, "capabilities": {"drop": ["ALL"]},
        }  # fmt: skip
        assert {tuple(each) for each in spec.get("volumes", [])} <= {("name", "secret")}


def test_values_reach_the_pod(helm, tmp_path):
    values = {
        "images": {"ovnkube": "registry.example.com/ovnkube:v2"},
        "imagePullSecrets": ["pull"],
        "env": {"HTTPS_PROXY": "http://proxy.example.com:3128"},
        "nodeSelector": {"zone": "a"},
        "tolerations": [],
        "priorityClassName": "",
    }
    (tmp_path / "values.yaml").write_text(yaml.safe_dump(values))
    items = rendered(helm, "-f", str(tmp_path / "values.yaml"))
    (spec,) = [item["spec"]["template"]["spec"] for item in items if item["kind"] == "Deployment"]
    (container,) = spec["containers"]
    environment = {each["name"]: each["value"] for each in container["env"]}
    assert environment["RELATED_IMAGE_OVNKUBE"] == "registry.example.com/ovnkube:v2"
    assert environment["HTTPS_PROXY"] == "http://proxy.example.com:3128"
    assert (spec["imagePullSecrets"], spec["nodeSelector"]) == ([{"name": "pull"}], {"zone": "a"})
    assert "priorityClassName" not in spec
    assert {each["effect"] for each in spec["tolerations"]} == {"NoExecute"}


@pytest.mark.parametrize(
    ("value", "complaint"),
    [
        ("images.operator=", "images.operator is not set: give the operator's image"),
        ("images.agent=", "images.agent is not set: give the agent's image, by digest"),
        ("images.agent=registry.example.com/dpu-agent", "does not match pattern"),
        ("hostConfiguration=Pods", "value must be one of 'MachineConfig', 'DaemonSet'"),
        ("image=x", "additional properties 'image' not allowed"),
        ("tenants=tenant-1", "got string, want array"),
        ("dashboards.kibana=true", "additional properties 'kibana' not allowed"),
        ("env.DEBUG=1", "got number, want string"),
    ],
)
def test_invalid_value_is_rejected(helm, value, complaint):
    refused = helm.run_unchecked("template", str(CHARTS), *IMAGES, "--set", value)
    assert refused.returncode == 1
    assert complaint in refused.stderr


def test_every_value_has_a_comment():
    lines = (CHARTS / "values.yaml").read_text().splitlines()
    bare = [
        line for before, line in itertools.pairwise(["", *lines]) if re.match(r"\w", line) and before[:1] not in "#-"
    ]
    assert bare == []


def test_failed_node_is_left_in_time_for_a_takeover_in_four_minutes(helm):
    spec = known(rendered(helm))["Deployment", RELEASE, RELEASE]["spec"]
    seconds = {each["key"]: each.get("tolerationSeconds") for each in spec["template"]["spec"]["tolerations"]}
    detection, pod_start = 50 + 5, 45  # node-monitor-grace-period and node-monitor-period; scheduling and a pull
    for taint in ("not-ready", "unreachable"):
        assert detection + seconds[f"node.kubernetes.io/{taint}"] + pod_start + Times().duration + Times().again <= 240
    assert spec["strategy"] == {"type": "RollingUpdate", "rollingUpdate": {"maxSurge": 1, "maxUnavailable": 0}}

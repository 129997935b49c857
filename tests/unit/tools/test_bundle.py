"""The bundle meets those rules of the operator catalogues whose own checkers cannot run here.

The docstring of each test names the check that it replaces. docs/catalogues.md lists those that remain.
"""

import base64
import json
import re
from datetime import datetime
from itertools import chain
from typing import Any

import pytest

from tests import libyaml as yaml
from tests.unit.docpages import ROOT

Object = dict[str, Any]
OLM = ROOT / "charts/olm"
NAME = "dpu-network-operator"
FEATURES = "features.operators.openshift.io"
DIGEST = re.compile(r"[^/]+/.+@sha256:[0-9a-f]{64}")
KINDS = {
    "ClusterServiceVersion", "CustomResourceDefinition", "ClusterRole",
    "Service", "ServiceMonitor", "PrometheusRule", "Role", "RoleBinding",
}  # fmt: skip


def objects():
    return [yaml.safe_load(path.read_text()) for path in sorted((OLM / "bundle/manifests").iterdir())]


@pytest.fixture
def csv():
    (found,) = [item for item in objects() if item["kind"] == "ClusterServiceVersion"]
    return found


@pytest.fixture
def annotations():
    return yaml.safe_load((OLM / "bundle/metadata/annotations.yaml").read_text())["annotations"]


@pytest.fixture
def catalog():
    items = yaml.safe_load_all((OLM / f"catalog/{NAME}/catalog.yaml").read_text())
    return {item["schema"]: item for item in items}


def test_bundle_has_only_allowed_kinds():
    """Community: kinds that OLM installs, and no NetworkPolicy. OLM creates the operator's ServiceAccount itself."""
    assert {item["kind"] for item in objects()} == KINDS


def test_bundle_has_only_manifests_and_annotations():
    """Community: check_bundle_release_config."""
    assert {path.name for path in (OLM / "bundle").iterdir()} == {"manifests", "metadata"}
    assert [path.name for path in (OLM / "bundle/metadata").iterdir()] == ["annotations.yaml"]


def test_the_operator_has_one_name_and_one_version(csv, annotations, catalog):
    """Community: one name, one version."""
    name, version = csv["metadata"]["name"], csv["spec"]["version"]
    assert name == f"{NAME}.v{version}"
    assert annotations["operators.operatorframework.io.bundle.package.v1"] == NAME == catalog["olm.package"]["name"]
    assert catalog["olm.bundle"]["name"] == name
    chart = yaml.safe_load((ROOT / f"charts/{NAME}/Chart.yaml").read_text())
    assert version == chart["appVersion"], "run `make bundle` and `make catalog`"


def test_community_fields_are_present_and_valid(csv):
    """Community: required fields."""
    notes, spec = csv["metadata"]["annotations"], csv["spec"]
    assert notes["capabilities"] in {"Basic Install", "Seamless Upgrades"}
    assert set(notes["categories"].split(", ")) == {"Networking", "OpenShift Optional"}
    assert re.match(r"[^/]+/[^/]+/[^/:]+:.+", notes["containerImage"])
    assert datetime.fromisoformat(notes["createdAt"]).tzinfo
    assert min(len(notes[key]) for key in ("support", "description", "alm-examples")) > 10
    assert 3 <= len(spec["displayName"]) <= 50
    assert len(spec["description"]) >= 20
    assert spec["provider"]["name"]
    assert all(each["name"] and "@" in each["email"] for each in spec["maintainers"])
    assert all(each["name"] and each["url"].startswith("https://") for each in spec["links"])
    assert all(isinstance(each, str) for each in spec["keywords"])
    (icon,) = spec["icon"]
    assert icon["mediatype"] == "image/svg+xml"
    assert base64.b64decode(icon["base64data"], validate=True).startswith(b"<svg")


def test_minimum_kubernetes_matches_oldest_openshift(csv, annotations):
    """Community: minKubeVersion."""
    openshift = re.fullmatch(r"v4\.(\d+)", annotations["com.redhat.openshift.versions"])
    assert openshift
    assert csv["spec"]["minKubeVersion"] == f"1.{int(openshift[1]) + 13}.0"


def test_every_older_version_upgrades_to_the_newest(csv, catalog):
    """Community: check_replaces_availability; no dangling version, no loop."""
    older = f"<{csv['spec']['version']}"
    assert catalog["olm.channel"]["entries"] == [{"name": csv["metadata"]["name"], "skipRange": older}]
    assert csv["metadata"]["annotations"]["olm.skipRange"] == older
    assert "replaces" not in csv["spec"]


def test_catalog_has_no_embedded_manifests(catalog):
    """Community: no manifests inside the catalog."""
    kinds = {each["type"] for each in catalog["olm.bundle"]["properties"]}
    assert kinds == {"olm.gvk", "olm.package", "olm.csv.metadata"}


def test_images_are_pinned_and_listed_as_related(csv, catalog):
    """Preflight: AllImageRefsInRelatedImages, FollowsRestrictedNetworkEnablementGuidelines.

    A disconnected site must be able to mirror them all. The ovnkube image comes with the tenant's release.
    """
    assert csv["metadata"]["annotations"][f"{FEATURES}/disconnected"] == "true"
    related = {each["image"] for each in csv["spec"]["relatedImages"]}
    assert all(DIGEST.fullmatch(each) for each in related)
    (deployment,) = csv["spec"]["install"]["spec"]["deployments"]
    (container,) = deployment["spec"]["template"]["spec"]["containers"]
    by_variable = {each["value"] for each in container["env"] if each["name"].startswith("RELATED_IMAGE_")}
    assert by_variable
    assert {container["image"], csv["metadata"]["annotations"]["containerImage"], *by_variable} == related
    offered = catalog["olm.bundle"]
    assert {each["image"] for each in offered["relatedImages"]} == related | {offered["image"]}


def test_certification_features_are_declared(csv):
    """Preflight: RequiredAnnotations."""
    notes = csv["metadata"]["annotations"]
    requested = (
        "disconnected", "fips-compliant", "proxy-aware", "tls-profiles", "token-auth-aws", "token-auth-azure",
        "token-auth-gcp",
    )  # fmt: skip
    assert {notes[f"{FEATURES}/{feature}"] for feature in requested} <= {"true", "false"}


def test_requests_no_scc_and_no_cluster_wide_secrets(csv):
    """Preflight: SecurityContextConstraintsInCSV."""
    spec = csv["spec"]["install"]["spec"]
    assert "permissions" not in spec, "OLM makes them cluster-wide where all namespaces are served"
    (granted,) = spec["clusterPermissions"]
    resources = set(chain.from_iterable(rule["resources"] for rule in granted["rules"]))
    assert not resources & {"secrets", "configmaps", "securitycontextconstraints", "*"}


def test_every_field_is_in_the_console_form(csv):
    """Console: a place in the form for each field."""
    (crd,) = [item for item in objects() if item["kind"] == "CustomResourceDefinition"]
    fields = crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"]["properties"]
    paths = {
        f"{name}.{part}" if part else name for name, field in fields.items() for part in field.get("properties", [""])
    }
    (owned,) = csv["spec"]["customresourcedefinitions"]["owned"]
    assert {each["path"] for each in owned["specDescriptors"]} == paths
    (example,) = json.loads(csv["metadata"]["annotations"]["alm-examples"])
    assert example["kind"] == owned["kind"]


def test_suggested_namespace_forbids_privileged_pods(csv):
    """Console: a namespace that fits."""
    template = json.loads(csv["metadata"]["annotations"]["operatorframework.io/suggested-namespace-template"])
    assert template["metadata"]["labels"]["pod-security.kubernetes.io/enforce"] == "restricted"


def test_bundle_image_labels_match_annotations(annotations):
    """All catalogues: the image's labels are its annotations."""
    labels = re.findall(r'^(?:LABEL| +) ([\w./-]+)="([^"]+)"', (OLM / "Containerfile").read_text(), re.MULTILINE)
    assert annotations.items() <= dict(labels).items()

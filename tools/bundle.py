"""`make bundle` and `make catalog`: generate OLM's files from the chart's CRD, RBAC and Deployment, and charts/olm.

The bundle (registry+v1) is one version of the operator, and the file-based catalog offers it. The same images always
give the same files. The catalog contains only the newest version, whose skipRange replaces all older ones.
"""

import base64
import json
import os
import re
import shutil
import sys
import tempfile
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path

import yaml

from dpu_shared import __version__
from tests.install.helm import RELEASE, Helm
from tools import yamlfiles
from tools.lab.cluster.client import Object, name_of
from tools.lab.stage import CHARTS, manifests
from tools.programs import directories
from tools.programs.errors import LabError

OLM = directories.REPOSITORY / "charts" / "olm"
EXAMPLE = directories.REPOSITORY / "operator/dpu_operator/examples/ovnkubeconfig.yaml"
CHANNEL = "candidate"
OPENSHIFT = "v4.12"
"""The first OpenShift release that supports the CRD's validation rules (Kubernetes 1.25)."""
SERVICE = f"bundle/manifests/{RELEASE}.clusterserviceversion.yaml"
CATALOG_FIELDS = (
    "displayName",
    "description",
    "installModes",
    "keywords",
    "links",
    "maintainers",
    "maturity",
    "minKubeVersion",
    "provider",
)
"""The fields of the ClusterServiceVersion's spec that the catalog repeats."""
BUNDLE = "operators.operatorframework.io.bundle"
SELECT = "urn:alm:descriptor:com.tectonic.ui:select"
_DIGEST = re.compile(r"[^/\s]+/[^\s@]+@sha256:[0-9a-f]{64}")


def image(variable: str, name: str) -> str:
    """Return the image in an environment variable, which must have a digest, or a placeholder if it is unset."""
    given = os.environ.get(variable, f"registry.example.com/dpu-network-operator/{name}@sha256:{'0' * 64}")
    if not _DIGEST.fullmatch(given):
        raise LabError(
            f"{variable} is {given!r}, which has no digest.",
            "Use registry/name@sha256:<64 hexadecimal digits>, because mirrors serve images only by digest.",
        )
    return given


@dataclass(frozen=True)
class Release:
    """One version of the operator: its chart, and its images by digest."""

    operator: str
    agent: str
    chart: Path = CHARTS

    @property
    def about(self) -> Object:
        """The contents of Chart.yaml."""
        found: Object = yaml.safe_load((self.chart / "Chart.yaml").read_text())
        return found

    def deployment(self) -> Object:
        """Return the chart's Deployment as Helm renders it for these images."""
        with tempfile.TemporaryDirectory() as folder:
            text = Helm(Path(folder))(
                "template", RELEASE, str(self.chart), "-n", RELEASE, "--show-only", "templates/deployment.yaml",
                "--set", f"images.operator={self.operator},images.agent={self.agent}",
            )  # fmt: skip
        found: Object = yaml.safe_load(text)
        return found


def bundle(release: Release) -> dict[str, str]:
    """Return the bundle's files, keyed by their path in charts/olm."""
    sources = [item for path in manifests(release.chart) for item in yamlfiles.everything(path)]
    items = [*extra_objects(sources), *yamlfiles.everything(release.chart / "monitoring")]
    made = {f"bundle/manifests/{name_of(item)}.{item['kind'].lower()}.yaml": text(item) for item in items}
    return made | {
        SERVICE: text(service(release, sources)),
        "bundle/metadata/annotations.yaml": text({"annotations": annotations()}),
    }


def annotations() -> dict[str, str]:
    """Return the bundle's annotations, which are also the labels of its image."""
    return {
        f"{BUNDLE}.mediatype.v1": "registry+v1",
        f"{BUNDLE}.manifests.v1": "manifests/",
        f"{BUNDLE}.metadata.v1": "metadata/",
        f"{BUNDLE}.package.v1": RELEASE,
        f"{BUNDLE}.channels.v1": CHANNEL,
        f"{BUNDLE}.channel.default.v1": CHANNEL,
        "com.redhat.openshift.versions": OPENSHIFT,
    }


def extra_objects(sources: list[Object]) -> Iterator[Object]:
    """Yield the bundle's other objects: the CRD, ClusterRoles for administrators to bind, and the operator's Roles.

    OLM creates every namespaced object in the operator's namespace, so the administrator must create bindings
    elsewhere. The ClusterServiceVersion's `permissions` field is not used, because it would apply to all watched
    namespaces.
    """
    (home,) = _filter_kind(sources, "Namespace")
    bound = cluster_wide_roles(sources)
    yield from _filter_kind(sources, "CustomResourceDefinition")
    yield from (role for role in _filter_kind(sources, "ClusterRole") if name_of(role) not in bound)
    for each in (*_filter_kind(sources, "Role"), *_filter_kind(sources, "RoleBinding")):
        if each["metadata"]["namespace"] == name_of(home):
            yield {**each, "metadata": {"name": name_of(each)}}


def cluster_wide_roles(sources: list[Object]) -> set[str]:
    """Return the names of the ClusterRoles that are bound cluster-wide."""
    return {each["roleRef"]["name"] for each in _filter_kind(sources, "ClusterRoleBinding")}


def service(release: Release, sources: list[Object]) -> Object:
    """Build the ClusterServiceVersion from its template and the chart."""
    made: Object = yaml.safe_load((OLM / "clusterserviceversion.yaml").read_text())
    about = release.about
    version = about["appVersion"]
    example: Object = yaml.safe_load(EXAMPLE.read_text())
    del example["metadata"]["namespace"]
    (space,) = _filter_kind(sources, "Namespace")
    made["metadata"] = {"name": f"{RELEASE}.v{version}", "namespace": "placeholder"} | made["metadata"]
    made["metadata"]["annotations"] |= {
        "alm-examples": json.dumps([example], indent=1),
        "containerImage": release.operator,
        "olm.skipRange": f"<{version}",
        "operators.openshift.io/must-gather-image": release.operator,
        "operatorframework.io/suggested-namespace": name_of(space),
        "operatorframework.io/suggested-namespace-template": json.dumps(space),
    }
    (crd,) = _filter_kind(sources, "CustomResourceDefinition")
    describe(made["spec"]["customresourcedefinitions"]["owned"][0], crd)
    bound = cluster_wide_roles(sources)
    rules = [rule for role in _filter_kind(sources, "ClusterRole") if name_of(role) in bound for rule in role["rules"]]
    made["spec"] |= {
        "version": version,
        "minKubeVersion": re.sub(r">=|-0", "", about["kubeVersion"]),
        "icon": [
            {"base64data": base64.b64encode((OLM / "icon.svg").read_bytes()).decode(), "mediatype": "image/svg+xml"}
        ],
        "relatedImages": [{"name": "operator", "image": release.operator}, {"name": "agent", "image": release.agent}],
        "install": {
            "strategy": "deployment",
            "spec": {
                "clusterPermissions": [{"serviceAccountName": RELEASE, "rules": rules}],
                "deployments": [deployed(release.deployment())],
            },
        },
    }
    return made


def deployed(deployment: Object) -> Object:
    """Convert the chart's Deployment to an entry of the ClusterServiceVersion.

    It gets its own name and labels. Otherwise OLM would silently take over a Helm release's Deployment in the same
    namespace.
    """
    own = {"app.kubernetes.io/managed-by": "olm"}
    spec = deployment["spec"]
    spec["selector"]["matchLabels"] |= own
    spec["template"]["metadata"]["labels"] |= own
    return {"name": f"{name_of(deployment)}-olm", "label": spec["selector"]["matchLabels"], "spec": spec}


def describe(owned: Object, crd: Object) -> None:
    """Copy each field's description and allowed values from the CRD to its descriptor."""
    schema = crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]
    for part in ("spec", "status"):
        for descriptor in owned[f"{part}Descriptors"]:
            field = schema[part]
            for step in descriptor["path"].split("."):
                field = field["properties"][step]
            descriptor["description"] = field["description"]
            if choices := field.get("enum"):
                descriptor["x-descriptors"] = [*descriptor["x-descriptors"], *(f"{SELECT}:{each}" for each in choices)]


def catalog(csv: Object, address: str) -> dict[str, str]:
    """Return the catalog file (package, channel, and the bundle at `address`), keyed by its path in charts/olm."""
    spec = csv["spec"]
    meta = csv["metadata"]
    (owned,) = spec["customresourcedefinitions"]["owned"]
    (icon,) = spec["icon"]
    gvk = {"group": owned["name"].partition(".")[2], "kind": owned["kind"], "version": owned["version"]}
    about = {
        "annotations": meta["annotations"],
        "apiServiceDefinitions": {},
        "crdDescriptions": spec["customresourcedefinitions"],
        "labels": meta["labels"],
        **{key: spec[key] for key in CATALOG_FIELDS},
    }
    items = [
        {
            "schema": "olm.package",
            "name": RELEASE,
            "defaultChannel": CHANNEL,
            "description": meta["annotations"]["description"],
            "icon": icon,
        },
        {
            "schema": "olm.channel",
            "package": RELEASE,
            "name": CHANNEL,
            "entries": [{"name": meta["name"], "skipRange": meta["annotations"]["olm.skipRange"]}],
        },
        {
            "schema": "olm.bundle",
            "package": RELEASE,
            "name": meta["name"],
            "image": address,
            "properties": [
                {"type": "olm.gvk", "value": gvk},
                {"type": "olm.package", "value": {"packageName": RELEASE, "version": spec["version"]}},
                {"type": "olm.csv.metadata", "value": about},
            ],
            "relatedImages": [{"name": "", "image": address}, *spec["relatedImages"]],
        },
    ]
    return {f"catalog/{RELEASE}/catalog.yaml": "---\n".join(text(item) for item in items)}


def _filter_kind(items: list[Object], kind: str) -> list[Object]:
    return [item for item in items if item["kind"] == kind]


class _Dumper(yaml.SafeDumper):
    """Writes multi-line strings as block scalars and never emits aliases."""

    def ignore_aliases(self, data: object) -> bool:
        return True


def _string(dumper: yaml.SafeDumper, content: str) -> yaml.ScalarNode:
    return dumper.represent_scalar("tag:yaml.org,2002:str", content, style="|" if "\n" in content else None)


_Dumper.add_representer(str, _string)


def text(item: Object) -> str:
    """Serialize an object as YAML."""
    return str(yaml.dump(item, Dumper=_Dumper, sort_keys=False, width=120, allow_unicode=True))


def write(made: Mapping[str, str], folder: Path = OLM) -> None:
    """Write the files, replacing the previous contents of their top-level directories."""
    for part in {path.partition("/")[0] for path in made}:
        shutil.rmtree(folder / part, ignore_errors=True)
    for path, text in made.items():
        target = folder / path
        target.parent.mkdir(parents=True, exist_ok=True)
        target.write_text(text)


def set_chart_version() -> None:
    """Copy the project's version into Chart.yaml, which Helm needs as a literal."""
    chart = CHARTS / "Chart.yaml"
    chart.write_text(re.sub(r"(?m)^(version|appVersion): .*$", rf"\1: {__version__}", chart.read_text()))


def main(part: str) -> int:
    """Generate the bundle or the catalog for the images named in the environment."""
    try:
        if part == "bundle":
            set_chart_version()
            write(bundle(Release(image("OPERATOR_IMAGE", "dpu-operator"), image("AGENT_IMAGE", "dpu-agent"))))
        else:
            write(catalog(yaml.safe_load((OLM / SERVICE).read_text()), image("BUNDLE_IMAGE", "bundle")))
    except LabError as error:
        print(f"error: {error}", file=sys.stderr)
        return 1
    print(f"{OLM.relative_to(directories.REPOSITORY)}/{part}")
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1]))

"""Follow olm-v1.md with the real OLM v1, which pulls the catalog and the bundle from a registry.

DPU_OLM_V1 names a folder with its two programs and its manifest; see docs/testing.md.
"""

import os
import shutil
import subprocess
from pathlib import Path

import pytest
import yaml

from dpu_shared import __version__
from tests.cluster import health
from tests.install.earlier_releases import Release
from tests.install.helm import RELEASE
from tests.install.install_site import openshift_site
from tests.install.isolated import isolated_programs
from tests.install.olm_bundles import OPERATOR_IMAGE, bind, version
from tests.install.reader import Reader
from tests.install.shell import Shell
from tools import bundle, yamlfiles
from tools.images import archives
from tools.images.registry_server import plain_registry
from tools.lab import operator_run
from tools.lab.cluster.client import name_of
from tools.lab.cluster.openshift import wait_established
from tools.lab.cluster.pki import Authority
from tools.lab.stage import config
from tools.programs import binaries, workstation

pytestmark = [
    pytest.mark.long,
    pytest.mark.skipif("DPU_OLM_V1" not in os.environ, reason="DPU_OLM_V1 is not set to a real OLM v1"),
]

SYSTEM = "olmv1-system"
CRD = "CustomResourceDefinition"
WITH_TOKEN = (
    "mount -t tmpfs none /run && mkdir -p /run/secrets/kubernetes.io/serviceaccount && "
    'cp token /run/secrets/kubernetes.io/serviceaccount && exec "$@"'
)
"""Both programs read the name of their account from a pod's token."""


@pytest.fixture
def site(tmp_path_factory):
    """It runs an earlier release too, whose requests prove nothing about today's roles."""
    with openshift_site(tmp_path_factory.mktemp("site"), audited=False) as made:
        yield made


@pytest.fixture
def registry(site, tmp_path):
    """A registry, and OLM v1 with access to it."""
    infra, folder, given = site.stage.lab.infra, tmp_path / "olm", Path(os.environ["DPU_OLM_V1"]).resolve()
    types = [each for each in yamlfiles.everything(given / "manifest.yaml") if each["kind"] == CRD]
    for each in types:
        infra.admin.create(each)
    wait_established(infra.admin, {name_of(each) for each in types})
    operator_run.namespace(infra.admin, SYSTEM, {})
    kubectl = [binaries.path("kubectl"), f"--kubeconfig={infra.direct_kubeconfig}", "-n", SYSTEM, "create"]
    subprocess.run([*kubectl, "serviceaccount", "olm"], check=True)
    authority = Authority.make("catalogd")
    certificate, key = authority.server().write(folder, "catalogd")
    (folder / "token").write_bytes(subprocess.check_output([*kubectl, "token", "olm"]))
    (folder / "trusted").mkdir()
    (folder / "trusted/ca.crt").write_text(authority.cert)
    # By default both programs empty /var/cache at their start.
    options = {
        "catalogd": [
            f"--cache-dir={folder}/catalogs", "--external-address=127.0.0.1:8443",
            f"--tls-cert={certificate}", f"--tls-key={key}",
        ],
        "operator-controller": [
            f"--cache-path={folder}/bundles", f"--catalogd-cas-dir={folder}/trusted", "--health-probe-bind-address=0",
        ],
    }  # fmt: skip
    with plain_registry(tmp_path) as made, isolated_programs(infra, folder, made.port) as programs:
        (folder / ".config/containers").mkdir(parents=True)
        conf = f'[[registry]]\nlocation = "{made.host}"\ninsecure = true\n'
        (folder / ".config/containers/registries.conf").write_text(conf)
        for name, arguments in options.items():
            programs.start(name, "unshare", "--mount", "sh", "-c", WITH_TOKEN, "sh", str(given / name), *arguments)
        yield made


def publish(files, folder, image):
    """Push a bundle, and a catalog `image` that offers it."""
    workstation.require({"buildah": "buildah"})
    store = archives.store()

    def push(target, name):
        for command in (
            ("build", "--target", target, "-t", name, folder),
            ("push", "--tls-verify=false", "--digestfile", folder / "digest", name),
            ("rmi", name),
        ):
            store.run(f"publishing the {target}", "buildah", *command)
        return (folder / "digest").read_text()

    bundle.write(files, folder)
    shutil.copy(bundle.OLM / "Containerfile", folder)
    repository = f"{image.rpartition('/')[0]}/bundle"
    with store.building():
        digest = push("bundle", f"{repository}:v1")
        bundle.write(bundle.catalog(yaml.safe_load(files[bundle.SERVICE]), f"{repository}@{digest}"), folder)
        push("catalog", image)


def bundle_of(release):
    """Return the files of an earlier release's bundle, with the images by which the lab's node runs that release."""
    folder, unset = release.folder / "charts/olm", "registry.example.com/dpu-network-operator/dpu-{}@sha256:" + "0" * 64
    return {
        str(path.relative_to(folder)): path.read_text()
        .replace(unset.format("operator"), release.operator)
        .replace(unset.format("agent"), release.agent)
        for path in folder.glob("bundle/*/*.yaml")
    }


def has_succeeded(extension):
    (progress,) = (each for each in extension["status"]["conditions"] if each["type"] == "Progressing")
    return (progress["reason"], progress["observedGeneration"]) == ("Succeeded", extension["metadata"]["generation"])


def test_operator_is_installed_upgraded_rolled_back_and_removed(site, registry, tmp_path):
    stage, admin = site.stage, site.stage.lab.infra.admin
    reader = Reader(Shell(site.helm, tmp_path), pages=("olm-v1.md",))
    manifest = reader.skip_block("kind: ClusterExtension", "it is a file").replace("REGISTRY", registry.host)
    assert f"version: {__version__}" in manifest

    def write_manifest(number, tag):
        text = manifest.replace(f"version: {__version__}", f"version: {number}").replace("catalog:v1", f"catalog:{tag}")
        (tmp_path / "extension.yaml").write_text(text)

    def running():
        return [pod["spec"]["containers"][0]["image"] for pod in admin.list("v1/Pod", RELEASE)]

    def extension():
        return admin.get("olm.operatorframework.io/v1/ClusterExtension", RELEASE)

    def change_to(image):
        def generation():
            return admin.get(health.MACHINE_CONFIG, health.OURS)["metadata"]["generation"]

        before = generation()
        for fragment in ("crdUpgradeSafety", "bundle.version", '"install":null'):
            reader.run_block(fragment)
        stage.wait(lambda: running() == [image] and generation() > before, "the other operator and agent", timeout=90)
        stage.wait_condition("MachineConfigApplied", "True")
        stage.wait(lambda: has_succeeded(extension()), "OLM to accept the result with its default checks")

    earlier = Release.unpack("0.3.0", tmp_path / "earlier")
    site.node.releases[earlier.operator] = earlier.folder
    publish(bundle_of(earlier), tmp_path / "v1", f"{registry.host}/catalog:v1")
    write_manifest("0.3.0", "v1")
    reader.run_block("--for=condition=Installed")
    stage.wait(lambda: running() == [earlier.operator], "the earlier release to run")
    reader.run_block("-n openshift-config")
    reader.run_block("dpu-network-operator/policies")
    operator_run.namespace(admin, "tenant-1")
    stage.kubeconfigs()
    reader.shell.run(bind())
    admin.create(config())
    stage.wait_condition("OvnKubeReady", "True")
    stage.wait_condition("MachineConfigApplied", "True")

    publish(bundle.bundle(version("90.0.0", tmp_path)), tmp_path / "v2", f"{registry.host}/catalog:v2")
    write_manifest("90.0.0", "v2")
    reader.shell.run("kubectl apply -f extension.yaml")
    stage.wait(lambda: "validating upgrade for CRD" in str(extension()["status"]), "OLM to reject the CRD")
    assert running() == [earlier.operator]
    change_to(OPERATOR_IMAGE)

    reader.run_block("SelfCertified")
    write_manifest("0.3.0", "v1")
    change_to(earlier.operator)

    reader.run_block("kubectl delete -f extension.yaml")
    stage.wait(lambda: not running(), "the operator to be gone")
    assert admin.find(health.MACHINE_CONFIG, health.OURS) is None
    assert reader.left == []

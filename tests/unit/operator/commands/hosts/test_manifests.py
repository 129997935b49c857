"""`dpu-operator hosts manifests` prints one consent for all resources of a tenant."""

import json

import pytest

from tests.unit.operator.cli_runner import run
from tools.lab.stage import config


def resource(space, **hosts):
    return config(space, hosts={"names": [f"host-{space}"]} | hosts)


def objects(out):
    return out.partition("\n")[2]


A, B = resource("a"), resource("b")


@pytest.fixture
def manifests(tmp_path, capsys):
    """Runs the command with one file for each list of documents."""

    def call(*files, options=("--named-hosts",), code=0):
        words = []
        for number, documents in enumerate(files):
            path = tmp_path / f"{number}.yaml"
            path.write_text("\n---\n".join(map(json.dumps, documents)))
            words += ["-f", str(path)]
        status, out, err = run(capsys, "hosts", "manifests", *words, *options)
        assert (status, bool(out)) == (code, not code), err
        return out or err

    return call


def test_consent_names_the_hosts_of_all_resources(manifests):
    shared = manifests([A], [resource("b", takeBack=["old"])])
    assert shared.startswith("# What spec.hosts of a/cluster and b/cluster needs")
    assert objects(shared) == objects(manifests([resource("a", names=["host-a", "host-b", "old"])]))


@pytest.mark.parametrize("files", [([B], [A]), ([A, B],), ([A, B], [A]), ([{"kind": "List", "items": [A, B]}],)])
def test_order_and_grouping_do_not_matter(manifests, files):
    assert manifests(*files) == manifests([A], [B])


def test_verification_is_allowed_if_any_resource_verifies(manifests):
    unverified = resource("a", verification="Disabled")
    assert "blue" in manifests([unverified], [resource("b", verificationLabels={"team": "blue"})])
    assert "dpu-verify" not in manifests([unverified], [resource("b", verification="Disabled")])


def test_resource_that_changes_no_node_adds_nothing(manifests):
    mover = resource("b", maxUnavailable=3, verification="Disabled")
    assert objects(manifests([config("a")], [mover])) == objects(manifests([mover]))


def test_permissions_need_no_common_limit(manifests):
    manifests([A], [resource("b", maxUnavailable=2)], options=["--only=permissions"])


@pytest.mark.parametrize(
    ("other", "message"),
    [
        (resource("b", maxUnavailable=2), "is 1 in a/cluster and 2 in b/cluster"),
        (resource("b", verificationLabels={"team": "blue"}), "different spec.hosts.verificationLabels"),
        (resource("b", names=["host-a"]), "Both a/cluster and b/cluster list host-a"),
        (resource("b", takeBack=["host-a"]), "Both a/cluster and b/cluster list host-a"),
        (resource("a", names=["other"]), "a/cluster is given twice"),
        (resource("b", selector={"matchLabels": {"rack": "7"}}), "every host of b/cluster"),
        (config("b", maintenance={"taintHosts": "Enabled"}), "every host of b/cluster"),
        (B | {"status": {"tenantID": "2"}}, "different tenants"),
        (B | {"kind": "OVNKubeConfg"}, "OVNKubeConfig 2 of 2: The kind"),
    ],
)
def test_conflict_is_rejected(manifests, other, message):
    assert message in manifests([A | {"status": {"tenantID": "1"}}, other], code=1)


def test_standard_input_is_read_once(manifests):
    assert "only once" in manifests(options=["-f", "-", "-f", "-"], code=2)

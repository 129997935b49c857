"""Objects are saved where must-gather tools expect them, and a DPU's diagnostics are parsed into data."""

import pytest

from dpu_operator.commands.gather.plan.diagnostics import parse_diagnostics
from dpu_operator.commands.gather.plan.layout import files, join, log_path, redact, slim
from dpu_operator.commands.gather.plan.summary import events, newest

MARK = "0123abcd"


def made(api, kind, name, space=None):
    return {"apiVersion": api, "kind": kind, "metadata": {"name": name} | ({"namespace": space} if space else {})}


def test_layout_matches_oc_adm_inspect():
    found = files(
        [
            made("v1", "ConfigMap", "b", "x"), made("v1", "ConfigMap", "a", "x"), made("v1", "Namespace", "x"),
            made("v1", "Node", "dpu-0"), made("dpu.openshift.io/v1", "OVNKubeConfig", "cluster", "x"),
            made("apps/v1", "DaemonSet", "a", "x"), made("config.openshift.io/v1", "ClusterVersion", "version"),
        ]
    )  # fmt: skip
    assert set(found) == {
        "namespaces/x/core/configmaps.yaml", "namespaces/x/x.yaml", "cluster-scoped-resources/core/nodes/dpu-0.yaml",
        "namespaces/x/dpu.openshift.io/ovnkubeconfigs/cluster.yaml", "namespaces/x/apps/daemonsets.yaml",
        "cluster-scoped-resources/config.openshift.io/clusterversions/version.yaml",
    }  # fmt: skip
    listed = found["namespaces/x/core/configmaps.yaml"]
    assert (listed["kind"], [each["metadata"]["name"] for each in listed["items"]]) == ("ConfigMapList", ["a", "b"])


def test_only_nodes_lose_their_image_list():
    status = {"images": [1], "conditions": []}
    assert slim({"kind": "Node", "status": status})["status"] == {"conditions": []}
    assert slim({"kind": "Other", "status": status})["status"] == status


def test_diagnostics_are_parsed_and_failures_listed():
    table = '{"headings":["name","external_ids","ports"],"data":[["br-ex",["map",[["a","b"]]],["set",[["uuid","1"]]]]]}'
    response = "HTTP/1.1 503 Service Unavailable\r\ncontent-length: 9\r\n\r\n" + '{"a": 1}'
    text = (
        f"{MARK} status\n{response}\n{MARK} 0\n{MARK} plan\nbash: connect: Connection refused\n{MARK} 1\n"
        f"{MARK} ovsdb-Bridge\n{table}\n\n{MARK} 0\n"
    )
    found = parse_diagnostics(text, MARK)
    assert found.data == {
        "status": {"a": 1},
        "ovsdb-Bridge": [{"name": "br-ex", "external_ids": {"a": "b"}, "ports": ["1"]}],
    }
    assert found.missing == ("plan: bash: connect: Connection refused",)
    assert parse_diagnostics("cut o", MARK).missing == ("the output was truncated",)


def test_events_have_their_latest_time_and_tenant():
    first = made("v1", "Event", "a", "tenant-1") | {"lastTimestamp": "2026-12-21T00:00:01Z", "count": 3}
    first["involvedObject"] = {"kind": "Pod", "name": "p"}
    later = made("v1", "Event", "b", "default") | {"eventTime": "2026-12-21T00:00:02.123456Z"}
    later["involvedObject"] = {"kind": "Node", "name": "dpu-0"}
    found = newest(events([first, later], {"tenant-1": "tenant-1/cluster", "dpu-0": "tenant-2/cluster"}))
    assert [(each["time"], each["tenant"], each["object"], each["count"]) for each in found] == [
        ("2026-12-21T00:00:02Z", "tenant-2/cluster", "Node dpu-0", 1),
        ("2026-12-21T00:00:01Z", "tenant-1/cluster", "Pod p", 3),
    ]


NAMES = ["../../outside", "/etc/x", "..", ".", "", "a\0b", "a\nb", "..\\x", "\ud800", "%2E", "a%2Fb", "a/b"]


@pytest.mark.parametrize("name", NAMES, ids=ascii)
def test_any_name_is_one_path_component(name):
    def paths(name):
        objects = [made("v1", "Namespace", name), made("v1", "Node", name), made("v1", "Pod", name, name or "x")]
        return sorted([*files(objects), log_path(name, name, name, "current")], key=lambda path: path.count("/"))

    for path, ordinary in zip(paths(name), paths("x"), strict=True):
        assert path.count("/") == ordinary.count("/")
        assert not {"", ".", ".."} & set(path.split("/"))
        assert path.isascii()
        assert path.isprintable()


def test_different_names_get_different_paths():
    assert len(set(map(join, NAMES))) == len(NAMES)


def test_ordinary_names_are_not_escaped():
    assert join("system:node", "a.b-c_D.yaml") == "system:node/a.b-c_D.yaml"


def test_redaction_sees_original_names_and_cannot_add_components():
    assert redact(join("nodes", "a b"), lambda name: name.replace("a b", "../c")) == "nodes/..%2Fc"

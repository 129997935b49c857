"""How the benchmark parses audit logs and managed fields."""

import json

from dpu_operator import cli
from tools.bench.project import applied
from tools.bench.trail import OBJECTS, Trail, first_writes, requests_in_window
from tools.lab.cluster.client import kind_of

OPERATOR = "system:serviceaccount:dpu:operator"


def line(second, verb, resource, name="x", **more):
    target = {"resource": resource, "namespace": "n", "name": name, "subresource": more.pop("subresource", "")}
    return {
        "auditID": more.pop("audit_id", f"{second}-{resource}-{name}"),
        "user": {"username": more.pop("user", OPERATOR)},
        "verb": verb,
        "objectRef": target,
        "requestURI": f"/{resource}",
        "responseStatus": {"code": more.pop("code", 200)},
        "requestReceivedTimestamp": f"2026-11-24T10:00:{second:02}.000000Z",
        "stageTimestamp": f"2026-11-24T10:00:{more.pop('completed', second):02}.500000Z",
    }


def write(log, *lines):
    with log.open("a") as out:
        out.writelines(json.dumps(each) + "\n" for each in lines)


def trail(tmp_path):
    log = tmp_path / "audit.log"
    log.touch()
    return Trail(log), log


def test_partial_line_is_read_once_complete(tmp_path):
    found, log = trail(tmp_path)
    text = json.dumps(line(1, "get", "pods")) + "\n"
    log.write_text(text[:20])
    assert found.read() == []
    log.write_text(text)
    assert [entry.place for entry in found.read()] == ["pods/n/x"]
    assert found.read() == []


def test_trail_started_mid_line_reads_the_whole_line(tmp_path):
    log = tmp_path / "audit.log"
    old, new = (json.dumps(line(1, "get", resource)) + "\n" for resource in ("nodes", "pods"))
    log.write_text(old * 1000 + new[:20])
    found = Trail(log)
    log.write_text(old * 1000 + new)
    assert [entry.place for entry in found.read()] == ["pods/n/x"]


def test_only_first_object_writes_count_as_created(tmp_path):
    found, log = trail(tmp_path)
    write(
        log,
        line(1, "create", "configmaps", user="another-user"),
        line(2, "patch", "configmaps", code=409),
        line(3, "patch", "configmaps"),
        line(4, "patch", "configmaps"),
        line(5, "patch", "daemonsets"),
        line(6, "patch", "daemonsets", subresource="status"),
        line(7, "create", "events"),
        line(7, "update", "leases"),
        line(8, "patch", "ovnkubeconfigs"),
        line(9, "get", "secrets"),
    )
    made = first_writes(found.read(), OPERATOR)
    assert {place: entry.received % 60 for place, entry in made.items()} == {"configmaps/n/x": 3, "daemonsets/n/x": 5}


def test_every_tenant_object_kind_counts_as_created(capsys):
    assert cli.main(["render", "-o", "json"]) == 0
    rendered = json.loads(capsys.readouterr().out)["objects"]
    assert {kind_of(item) for item in rendered} <= set(OBJECTS.values())


def test_watch_counts_once_at_its_start(tmp_path):
    found, log = trail(tmp_path)
    write(
        log,
        line(1, "watch", "pods", audit_id="old", completed=20),
        line(12, "watch", "pods", audit_id="new"),
        line(12, "watch", "pods", audit_id="new", completed=19),
        line(30, "get", "pods"),
    )
    entries = found.read()
    start = entries[1].received - 2
    assert [entry.audit_id for entry in requests_in_window(entries, OPERATOR, start, start + 10)] == ["new"]


def test_applied_fields_exclude_server_defaults():
    item = {
        "apiVersion": "apps/v1",
        "kind": "DaemonSet",
        "metadata": {
            "name": "d",
            "namespace": "n",
            "uid": "u",
            "labels": {"ours": "1", "theirs": "2"},
            "managedFields": [
                {
                    "manager": "m",
                    "operation": "Apply",
                    "fieldsV1": {
                        "f:metadata": {"f:labels": {"f:ours": {}}},
                        "f:spec": {
                            "f:containers": {
                                'k:{"name":"a"}': {
                                    ".": {},
                                    "f:args": {},
                                    "f:name": {},
                                    "f:ports": {'k:{"port":1,"protocol":"TCP"}': {".": {}, "f:port": {}}},
                                }
                            },
                            "f:finalizers": {'v:"x"': {}},
                        },
                    },
                },
                {"manager": "m", "operation": "Apply", "subresource": "status", "fieldsV1": {"f:status": {}}},
            ],
        },
        "spec": {
            "containers": [
                {"name": "a", "args": ["-v"], "ports": [{"port": 1, "protocol": "TCP", "host": 0}], "pull": "Always"},
                {"name": "b"},
            ],
            "finalizers": ["x", "y"],
            "period": 10,
        },
        "status": {"ready": 1},
    }
    assert applied(item, "m") == {
        "apiVersion": "apps/v1",
        "kind": "DaemonSet",
        "metadata": {"labels": {"ours": "1"}, "name": "d", "namespace": "n"},
        "spec": {
            "containers": [{"name": "a", "args": ["-v"], "ports": [{"port": 1, "protocol": "TCP"}]}],
            "finalizers": ["x"],
        },
    }

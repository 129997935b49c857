"""Tests for loading clusters from folders, written by hand or by `oc adm inspect`, and for unusable files."""

import json
import shutil

import pytest
import yaml

from dpu_operator.commands.files import yaml_files
from dpu_operator.commands.render import folder
from dpu_operator.model.clusters import LinkState, Seen, TenantKey, Visibility
from dpu_operator.model.kinds import CONFIG_MAP, DAEMON_SET
from dpu_operator.model.objects import Ref
from dpu_operator.observe.credentials import read
from dpu_operator.observe.related_images import related_images
from dpu_operator.plan import compose
from tests.unit.operator.commands.input_files import file, inspected, refusal
from tests.unit.operator.example_world import EXAMPLES, NAMESPACE, NOW, TENANT_NAMESPACE, TREE, World
from tests.unit.operator.hostile_kubeconfigs import MARK, b64, good, written


def test_plain_and_inspect_layouts_load_the_same(tmp_path):
    for part in ("tenant-4.20", "infra"):
        plain = folder.load(EXAMPLES / part)
        assert folder.load(inspected(tmp_path / part, plain)) == plain


def test_all_documents_and_list_items_are_loaded(tmp_path):
    file(
        tmp_path,
        "---\napiVersion: v1\nkind: ConfigMap\nmetadata: {name: a, namespace: x}\n---\n# nothing\n---\n"
        "apiVersion: v1\nkind: List\nitems:\n- {apiVersion: v1, kind: Secret, metadata: {name: b, namespace: x}}\n"
        "- apiVersion: apps/v1\n  kind: DaemonSetList\n  items:\n  - metadata: {name: c, namespace: x}\n",
    )
    assert [str(ref) for ref in folder.load(tmp_path)] == ["ConfigMap x/a", "Secret x/b", "DaemonSet x/c"]
    assert {ref.kind for ref in folder.load(tmp_path)} >= {CONFIG_MAP, DAEMON_SET}


def test_json_is_read_too_and_other_files_are_not(tmp_path):
    file(tmp_path, '{"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "a"}}', "a.json")
    file(tmp_path, "not: [yaml", "notes.txt")
    file(tmp_path, "not: [yaml", "_ignored.yaml")
    assert [ref.name for ref in folder.load(tmp_path)] == ["a"]


A, B = ({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}} for name in "ab")


@pytest.mark.parametrize(
    "content",
    [
        json.dumps(A) + json.dumps(B, indent=2),
        f"{json.dumps(A)}\n{json.dumps(B)}\n",
        f"{json.dumps(A)}\r\n---\r\n{json.dumps(B)}",
        json.dumps(A) + "\n---\n" + yaml.safe_dump(B),
        json.dumps([A, B], indent=2),
        yaml.safe_dump([A, B]),
        ("\ufeff" + yaml.safe_dump_all([A, B])).encode("utf-16-le"),
        json.dumps([A, B]).encode("utf-16-be"),
    ],
    ids=["stream", "line-by-line", "dashes", "JSON-and-YAML", "array", "YAML-array", "PowerShell", "unmarked UTF-16"],
)
def test_multi_object_file_is_read_in_any_format(tmp_path, content):
    assert yaml_files.objects(file(tmp_path, content)) == [A, B]


def test_hidden_files_and_folders_are_ignored(tmp_path):
    """The folder itself may still be inside a hidden folder."""
    objects = tmp_path / ".cache" / "objects"
    file(objects, json.dumps(A), "a.json")
    for name in ("._a.yaml", ".#a.yaml", ".git/b.yaml"):
        file(objects, "not: [yaml", name)
    assert [ref.name for ref in folder.load(objects)] == ["a"]


def test_timestamps_stay_strings(tmp_path):
    path = file(
        tmp_path,
        "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: a, creationTimestamp: 2026-05-19T10:00:00Z}\n"
        "data: {day: 2026-05-19, number: '5'}\n",
    )
    (obj,) = yaml_files.objects(path)
    assert obj["metadata"]["creationTimestamp"] == "2026-05-19T10:00:00Z"
    assert obj["data"] == {"day": "2026-05-19", "number": "5"}


@pytest.mark.parametrize(
    ("typed", "read"),
    [
        ("10:20:30:40:50:51", "10:20:30:40:50:51"),
        ("", ""),
        ("12:30", "12:30"),
        ("5", None),
        ("yes", None),
        ("[a]", None),
    ],
)
@pytest.mark.parametrize(
    "place",
    [
        "metadata: {{name: a, labels: {{k: {}}}}}",
        "metadata: {{name: a, annotations: {{k: {}}}}}",
        "metadata: {{name: a}}\ndata: {{k: {}}}",
    ],
)
def test_non_string_value_is_converted_or_reported(tmp_path, place, typed, read):
    path = file(tmp_path, f"apiVersion: v1\nkind: ConfigMap\n{place.format(typed)}\n")
    if read is None:
        error = refusal(yaml_files.objects, path)
        assert error.message.startswith(f"ConfigMap a in {path} has a non-string value at ")
        assert error.message.endswith(".k.")
    else:
        (obj,) = yaml_files.objects(path)
        assert read in [maps.get("k") for maps in (obj.get("data", {}), *obj["metadata"].values()) if "k" in maps]


GARBAGE = [
    ("a tab", b"a: 1\nb:\n\t- c\n", 3),
    ("open brackets", b"a: [1\nb: 2\n", 2),
    ("a tag that would run something", b"a: 1\nb: !!python/object/apply:os.system [x]\n", 2),
    ("a key that is a map", b"a: 1\n? {b: c}\n: d\n", 2),
    ("an unknown alias", b"a: *b\n", 1),
    ("half of a JSON text", b'{"a": 1,\n', 2),
    ("a NUL", b"a: \x00\n", 0),
    ("a number that is none", b"a: 0x_\n", 0),
    ("a tagged number that is none", b"a: !!int b\n", 0),
    ("a list in itself", b"apiVersion: v1\nkind: List\nitems: &a\n- kind: List\n  items: *a\n", 0),
]


@pytest.mark.parametrize(("content", "line"), [row[1:] for row in GARBAGE], ids=[row[0] for row in GARBAGE])
def test_invalid_yaml_is_reported_with_its_line(tmp_path, content, line):
    path = file(tmp_path, content)
    for error in (refusal(yaml_files.objects, path), refusal(folder.load, tmp_path)):
        assert error.message.startswith(f"{path} is not valid YAML")
        assert f"(line {line})" in error.message or not line


@pytest.mark.parametrize(
    ("text", "remedy"),
    [
        ("a:\n\tb: 1\n", "Write spaces in place of the tab."),
        ("a:\u00a01\nb: 2\n", "Write a plain space in place of the no-break one."),
        ("a: 1\nb\uff1a 2\nc: 3\n", "Write a plain colon in place of the wide one."),
        ("```yaml\na: 1\n```\n", "Remove the lines with ```."),
        ("a: 1\nb\nc: 3\n", "Correct it, or leave it out."),
    ],
)
def test_invisible_mistake_gets_a_specific_hint(tmp_path, text, remedy):
    assert refusal(yaml_files.objects, file(tmp_path, text)).hint == remedy


def test_a_file_in_another_encoding_is_named(tmp_path):
    path = file(tmp_path, b"a: \xff\xfe")
    assert refusal(yaml_files.objects, path).message == f"{path} is not UTF-8."


@pytest.mark.parametrize(
    "text", ["", "# nothing", "just a text", "- a\n- list", "kind: ConfigMap\nmetadata: {name: a}", "a: 1",
             "apiVersion: v1\nkind: ConfigMap\nmetadata: null", "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: 5}",
             "apiVersion: v1\nkind: List\nitems: [null, 5, [], a]"],
)  # fmt: skip
def test_yaml_that_is_not_an_object_is_skipped(tmp_path, text):
    path = file(tmp_path, text)
    assert list(yaml_files.objects(path)) == []
    assert refusal(folder.load, tmp_path).message == f"{tmp_path} holds none of the Kubernetes objects that are needed."


def test_oversized_folder_is_rejected_before_reading(tmp_path, monkeypatch):
    monkeypatch.setattr(folder, "LIMIT", 1 << 20)
    file(tmp_path, b"x: [" + b" " * (1 << 20))
    assert refusal(folder.load, tmp_path).message == f"{tmp_path} holds more than 1 MiB of YAML and JSON."


def test_unreadable_path_is_an_error_with_a_hint(tmp_path):
    assert "is not a folder" in refusal(folder.load, tmp_path / "nowhere").message
    assert "cannot be read" in refusal(yaml_files.objects, tmp_path / "nothing.yaml").message
    assert "cannot be read" in refusal(yaml_files.objects, tmp_path).message


@pytest.mark.parametrize(
    "field",
    [
        "metadata: {name: dpu-0, annotations: null, labels: null}",
        "metadata: {name: dpu-0}\nstatus: null\nspec: null",
        "metadata: {name: dpu-0}\nstatus: {addresses: null, conditions: null, nodeInfo: null}",
    ],
)
def test_node_with_empty_fields_is_accepted(tmp_path, field):
    file(tmp_path, f"apiVersion: v1\nkind: Node\n{field}\n")
    objects = folder.load(tmp_path)
    infra = folder.infra_cluster(World().config, objects, images={}, now=NOW)
    tenant = folder.tenant_cluster(objects, namespace=TENANT_NAMESPACE)
    assert [node["metadata"]["name"] for node in (*infra.nodes, *tenant.nodes)] == ["dpu-0", "dpu-0"]
    compose.plan(infra, tenant, tree=TREE)


def test_pool_with_empty_fields_is_accepted(tmp_path):
    kind = "apiVersion: machineconfiguration.openshift.io/v1\nkind: MachineConfigPool\nmetadata: {name: dpu}\n"
    file(tmp_path, kind + "spec: {configuration: null}\n")
    infra = folder.infra_cluster(World().config, folder.load(tmp_path), images={}, now=NOW)
    assert infra.pool.visibility is Visibility.PRESENT
    file(tmp_path, kind + "spec: null\n")
    compose.plan(
        folder.infra_cluster(World().config, folder.load(tmp_path), images={}, now=NOW), World().tenant, tree=TREE
    )


def test_newer_copy_of_a_duplicate_object_wins(tmp_path, caplog):
    """Duplicates occur in a must-gather that was made with several images."""

    def saved(name, version, value):
        meta = f"{{name: a, namespace: x, resourceVersion: '{version}'}}" if version else "{name: a, namespace: x}"
        return file(tmp_path, f"apiVersion: v1\nkind: ConfigMap\nmetadata: {meta}\ndata: {{k: {value}}}\n", name)

    saved("new.yaml", "12", "new")
    saved("old/copy.YAML", "9", "old")
    (found,) = folder.load(tmp_path).values()
    assert found["data"] == {"k": "new"}
    assert "ConfigMap x/a is in both" in caplog.text
    saved("old/copy.YAML", "12", "new")
    caplog.clear()
    assert len(folder.load(tmp_path)) == 1
    assert caplog.text == ""
    saved("old/copy.YAML", "", "edited")
    error = refusal(folder.load, tmp_path)
    assert "ConfigMap x/a has different contents in" in error.message
    assert "new.yaml" in error.message
    assert "copy.YAML" in error.message


def test_objects_from_two_clusters_are_rejected(tmp_path):
    for uid, version in (("one", "7"), ("two", "9")):
        meta = f"{{name: a, namespace: x, uid: {uid}, resourceVersion: '{version}'}}"
        file(tmp_path, f"apiVersion: v1\nkind: ConfigMap\nmetadata: {meta}\n", f"{uid}/a.yaml")
    error = refusal(folder.load, tmp_path)
    assert error.message.startswith(f"ConfigMap x/a has different uids in {tmp_path}/one/a.yaml and ")
    assert error.hint.startswith("Use a separate folder for each cluster")


def test_missing_document_separator_is_reported(tmp_path):
    """`oc get … -o yaml >> all.yaml`, run twice. Without the check, the last duplicate key would silently win."""
    one = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: a}\n"
    error = refusal(folder.load, file(tmp_path, one + one, "all.yaml").parent)
    assert "all.yaml has the duplicate key apiVersion (line 4)." in error.message
    assert error.hint.startswith("Put --- between two objects")
    merged = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: a}\nbase: &b {x: a}\ndata: {<<: *b, x: b}\n"
    file(tmp_path, merged, "all.yaml")
    assert [obj["data"] for obj in folder.load(tmp_path).values()] == [{"x": "b"}]


def test_bare_equals_sign_is_a_string(tmp_path):
    file(tmp_path, "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: a}\ndata: {sign: =}\n")
    assert [obj["data"] for obj in folder.load(tmp_path).values()] == [{"sign": "="}]


@pytest.mark.parametrize(
    "text", ["[" * 100_000, "- " * 100_000, '{"a":[' * 100_000], ids=["brackets", "dashes", "JSON"]
)
def test_deep_nesting_is_rejected_without_a_crash(tmp_path, text):
    assert "is no" in refusal(yaml_files.objects, file(tmp_path, text)).message.replace(
        "is nested too deeply to be", "is no"
    )


# cluster views built from folders


def test_folder_tenant_is_up_and_missing_means_absent():
    tenant = folder.tenant_cluster(folder.load(EXAMPLES / "tenant-4.20"), namespace=TENANT_NAMESPACE)
    assert tenant.link.state is LinkState.UP
    assert tenant.credential.usable
    assert tenant.seen(TenantKey.OVNKUBE_CONFIG).visibility is Visibility.PRESENT
    assert tenant.seen(TenantKey.OVN_CERT).visibility is Visibility.ABSENT
    assert set(tenant.objects) == set(TenantKey)


def test_node_identity_is_unknown_without_any_webhook():
    """`oc adm inspect` saves webhook configurations only on request."""
    objects = folder.load(EXAMPLES / "tenant-4.20")
    key = TenantKey.IDENTITY_WEBHOOK
    assert folder.tenant_cluster(objects, namespace=TENANT_NAMESPACE).seen(key).visibility is Visibility.FORBIDDEN
    objects[Ref(key.kind, None, "another")] = {"metadata": {"name": "another"}}
    assert folder.tenant_cluster(objects, namespace=TENANT_NAMESPACE).seen(key).visibility is Visibility.ABSENT


def test_tenant_namespace_is_configurable():
    objects = folder.load(EXAMPLES / "tenant-4.20")
    assert (
        folder.tenant_cluster(objects, namespace="elsewhere").seen(TenantKey.OVNKUBE_CONFIG).visibility
        is Visibility.ABSENT
    )


def test_saved_state_gives_the_same_plan(tmp_path):
    """A support engineer can replay a cluster on a laptop from its saved objects."""
    world = World()
    world.do(world.plan().steps[:4])
    again = folder.load(inspected(tmp_path, world.server.objects))
    replayed = folder.infra_cluster(world.config, again, images=world.infra().images, now=NOW)
    assert compose.plan(replayed, world.tenant, tree=TREE) == world.plan()


# the Secret with the kubeconfig


def kubeconfig_secret(text, **fields):
    data = {"config": b64(text)} if text is not None else {}
    return Seen(
        Visibility.PRESENT, {"metadata": {"name": "tenant-kubeconfig", "namespace": NAMESPACE}, "data": data, **fields}
    )


def test_valid_kubeconfig_gives_access_and_its_type():
    reading = read(kubeconfig_secret(written(good())), name="tenant-kubeconfig", namespace="tenant-1")
    assert reading.access is not None
    assert (reading.credential.usable, reading.credential.what, reading.credential.problem) == (True, "token", "")


@pytest.mark.parametrize(
    "secret",
    [
        Seen(Visibility.ABSENT),
        kubeconfig_secret(None),
        kubeconfig_secret(""),
        kubeconfig_secret(None, data=None),
        kubeconfig_secret(f"garbage {MARK}"),
        kubeconfig_secret(written(good() | {"users": [{"name": MARK, "user": {"exec": {"command": MARK}}}]})),
        kubeconfig_secret(None, data={"config": f"{MARK} no base64"}),
        kubeconfig_secret(None, data={"config": f"{MARK}ä"}),
    ],
)
def test_rejection_names_the_secret_but_not_its_content(secret):
    reading = read(secret, name="tenant-kubeconfig", namespace="tenant-1")
    assert reading.access is None
    assert not reading.credential.usable
    assert "tenant-kubeconfig" in reading.credential.problem
    for message in (reading.credential.problem, reading.credential.hint):
        assert message.endswith(".")
        assert MARK not in message


@pytest.mark.parametrize("visibility", [Visibility.UNSEEN, Visibility.FORBIDDEN])
def test_unseen_secret_is_not_a_rejection(visibility):
    reading = read(Seen(visibility), name="tenant-kubeconfig", namespace="tenant-1")
    assert (reading.access, reading.credential.seen, reading.credential.problem) == (None, visibility, "")


def test_image_variables_are_stripped_and_empty_ignored():
    environ = {"RELATED_IMAGE_AGENT": " a@sha256:1\r\n", "RELATED_IMAGE_OVNKUBE": " ", "PATH": "/bin"}
    assert related_images(environ) == {"agent": "a@sha256:1"}


def test_the_examples_can_be_copied_out_of_the_package(tmp_path):
    shutil.copytree(EXAMPLES, tmp_path / "examples")
    assert folder.load(tmp_path / "examples" / "infra").keys() == folder.load(EXAMPLES / "infra").keys()

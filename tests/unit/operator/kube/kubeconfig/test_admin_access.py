"""Finding, merging and reporting on administrators' kubeconfigs. See also tests/wire/test_kubectl_parity.py."""

import json
import os
from pathlib import Path

import pytest

from dpu_operator.kube.access import Access
from dpu_operator.kube.kubeconfig import own_cluster
from dpu_operator.kube.kubeconfig.admin_access import admin_access, admin_namespace
from dpu_shared.errors import InternalError, UserError, outline
from tests.unit.operator.hostile_kubeconfigs import CA, CLIENT, good, jwt, written


@pytest.fixture(autouse=True)
def outside(monkeypatch, tmp_path):
    monkeypatch.delenv("KUBERNETES_SERVICE_HOST", raising=False)
    monkeypatch.setenv("HOME", str(tmp_path))


def named(name, server, user):
    """A kubeconfig in which everything has the same name."""
    config = good()
    config["clusters"] = [{"name": name, "cluster": config["clusters"][0]["cluster"] | {"server": server}}]
    config["users"] = [{"name": name, "user": dict(user)}]
    config["contexts"] = [{"name": name, "context": {"cluster": name, "user": name}}]
    return config | {"current-context": name}


def save(path, config):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(written(config))
    return str(path)


def plugin(folder, output, code=0):
    """An exec plugin, like a cloud provider's CLI."""
    program = folder / "login"
    program.write_text(f"#!/bin/sh\necho '{json.dumps(output)}'\necho not logged in >&2\nexit {code}\n")
    program.chmod(0o755)
    return {"exec": {"apiVersion": "client.authentication.k8s.io/v1", "command": str(program)}}


def credential(**status):
    return {"apiVersion": "client.authentication.k8s.io/v1", "kind": "ExecCredential", "status": status}


def test_default_is_the_home_kubeconfig(tmp_path):
    with pytest.raises(UserError, match="There is no kubeconfig"):
        admin_access(None)
    save(tmp_path / ".kube" / "config", named("home", "https://home.example:6443", {"token": "t"}))
    assert admin_access(None).host == "home.example:6443"


def test_pod_without_a_home_uses_its_service_account(monkeypatch):
    monkeypatch.setattr(Path, "home", None)  # it raises for a UID without a passwd entry
    monkeypatch.delenv("HOME")
    with pytest.raises(UserError, match="does not run in a pod"):
        admin_access(None)
    monkeypatch.setenv("KUBERNETES_SERVICE_HOST", "192.0.2.1")
    monkeypatch.setenv("KUBERNETES_SERVICE_PORT", "443")
    with pytest.raises(UserError, match=r"ca.crt can't be read"):
        admin_access(None)


def test_pod_account_is_the_last_resort(tmp_path, monkeypatch):
    account = Access("https://pod.example:443", "")
    monkeypatch.setattr("dpu_operator.kube.kubeconfig.admin_access.pod_access", lambda: account)
    monkeypatch.setenv("KUBERNETES_SERVICE_HOST", "192.0.2.1")
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "missing"))
    assert admin_access(os.environ["KUBECONFIG"]) == account
    assert (admin_access(None).retries, admin_access(None, lasting=True).retries) == (True, False)
    with pytest.raises(UserError, match="mistyped can't be read"):
        admin_access(str(tmp_path / "mistyped"))
    save(tmp_path / ".kube" / "config", named("home", "https://home.example:6443", {"token": "t"}))
    assert admin_access(None).host == "home.example:6443"


def test_yaml_anchors_are_allowed(tmp_path):
    (tmp_path / "config").write_text(
        "current-context: &name a\n"
        "contexts: [{name: *name, context: {cluster: *name, user: *name}}]\n"
        "clusters: [{name: *name, cluster: {server: 'https://a.example'}}]\n"
        "users: [{name: *name, user: {token: t}}]\n"
    )
    assert admin_access(str(tmp_path / "config")).host == "a.example:443"


def test_several_files_are_merged(tmp_path):
    first = save(tmp_path / "a", named("a", "https://a.example:6443", {"token": "token-a"}))
    second = save(tmp_path / "b", named("b", "https://b.example:6443", {"token": "token-b"}))
    paths = os.pathsep.join([str(tmp_path / "missing"), first, second])
    assert (admin_access(paths).host, admin_access(paths).token) == ("a.example:6443", "token-a")
    assert (admin_access(paths, "b").host, admin_access(paths, "b").token) == ("b.example:6443", "token-b")
    with pytest.raises(UserError, match=r"There is no context 'c'\. Use one of these: a and b\."):
        admin_access(paths, "c")


def test_context_without_a_kubeconfig_is_rejected(tmp_path):
    with pytest.raises(UserError, match="There is no kubeconfig at"):
        admin_access(None, "infra")


@pytest.mark.parametrize("nothing", ["", ":", None])
def test_empty_variable_means_the_default(tmp_path, nothing):
    save(tmp_path / ".kube" / "config", named("home", "https://home.example:6443", {"token": "t"}))
    assert admin_access(nothing).host == "home.example:6443"


def test_empty_file_is_an_error_only_on_its_own(tmp_path):
    (tmp_path / "empty").write_text("\n")
    other = save(tmp_path / "a", named("a", "https://a.example:6443", {"token": "t"}))
    assert admin_access(os.pathsep.join([str(tmp_path / "empty"), other])).host == "a.example:6443"
    with pytest.raises(UserError, match="/empty: The kubeconfig is empty"):
        admin_access(str(tmp_path / "empty"))


@pytest.mark.parametrize(
    ("change", "message"),
    [
        (lambda config: config.update({"current-context": ""}), "has no current-context"),
        (lambda config: config["users"][0].update(user={"tokenFile": "gone"}), "names the file .*/gone, which can't"),
        (lambda config: config["users"][0].update(user={}), "carries no credential"),
        (lambda config: config["users"][0].update(name=["a"]), "name is not a"),
        (lambda config: config["users"][0].update(user={"token": "REDACTED"}), "without its secrets"),
        (lambda config: config["users"][0].update(user={"exec": "login"}), "has an invalid value"),
        (lambda config: config["clusters"].clear(), "no cluster with a valid server"),
        (lambda config: config["clusters"][0]["cluster"].update({"proxy-url": "socks5://a:1"}), "Only http and https"),
        (lambda config: config["contexts"].append("text"), None),
    ],
)
def test_errors_name_the_file(tmp_path, change, message):
    config = named("a", "https://a.example:6443", {"token": "t"})
    change(config)
    path = save(tmp_path / "config", config)
    if message is None:
        assert admin_access(path).host == "a.example:6443"
        return
    with pytest.raises(UserError, match=f"^{path}: .*{message}"):
        admin_access(path)


def test_namespace_comes_from_context_or_pod(tmp_path, monkeypatch):
    config = named("a", "https://a.example:6443", {"token": "t"})
    assert admin_namespace(save(tmp_path / "config", config)) == "default"
    config["contexts"][0]["context"]["namespace"] = "of-the-context"
    assert admin_namespace(save(tmp_path / "config", config)) == "of-the-context"
    (tmp_path / "namespace").write_text("of-the-pod\n")
    assert own_cluster.pod_namespace(folder=tmp_path) == "of-the-pod"


def test_paths_are_relative_to_the_kubeconfig(tmp_path, monkeypatch):
    save(tmp_path / "one" / "config", named("a", "https://a.example:6443", {"tokenFile": "token"}))
    (tmp_path / "one" / "token").write_text("from-a-file")
    monkeypatch.chdir(tmp_path)
    assert admin_access("one/config").token_file == str(tmp_path / "one" / "token")


def test_files_and_link_local_addresses_are_allowed(tmp_path):
    (tmp_path / "ca.crt").write_text(CA.cert)
    (tmp_path / "token").write_text(jwt({"exp": 1_900_000_000}) + "\n")
    CLIENT.write(tmp_path, "client")
    config = named("a", "https://169.254.1.1:6443", {"tokenFile": "token"})
    config["clusters"][0]["cluster"] = {"server": "https://169.254.1.1:6443", "certificate-authority": "ca.crt"}
    access = admin_access(save(tmp_path / "config", config))
    assert (access.trusted, access.token_file) == (True, str(tmp_path / "token"))
    pair = {"client-certificate": "client.crt", "client-key": str(tmp_path / "client.key")}
    assert admin_access(save(tmp_path / "config", named("a", "https://a:1", pair))).what == "client certificate"


def test_plugin_path_is_relative_to_the_kubeconfig(tmp_path, monkeypatch):
    (tmp_path / "one").mkdir()
    user = plugin(tmp_path / "one", credential(token="fresh"))
    user["exec"]["command"] = "./login"
    path = save(tmp_path / "one" / "config", named("a", "https://a.example:6443", user))
    monkeypatch.chdir(tmp_path)
    assert admin_access(path).token == "fresh"


def test_running_operator_rejects_plugins(tmp_path):
    path = save(tmp_path / "config", named("a", "https://a.example:6443", plugin(tmp_path, credential(token="t"))))
    with pytest.raises(UserError, match="expire while the operator runs"):
        admin_access(path, lasting=True)


def test_plugin_runs_and_its_failure_is_reported(tmp_path):
    path = tmp_path / "config"
    save(path, named("a", "https://a.example:6443", plugin(tmp_path, credential(token="fresh"))))
    assert admin_access(str(path)).token == "fresh"
    save(path, named("a", "https://a.example:6443", plugin(tmp_path, {}, code=1)))
    with pytest.raises(UserError, match=r"login failed: process returned 1\. not logged in"):
        admin_access(str(path))
    (tmp_path / "login").unlink()
    with pytest.raises(UserError, match="is not installed"):
        admin_access(str(path))


def test_missing_file_is_named(tmp_path):
    with pytest.raises(UserError, match="missing can't be read: No such file"):
        admin_access(str(tmp_path / "missing"))
    with pytest.raises(UserError, match="There is no kubeconfig at"):
        admin_access(os.pathsep.join([str(tmp_path / "missing"), str(tmp_path / "neither")]))


FIELDS = {
    "": "contexts clusters users current-context",
    "users.0": "name user",
    "contexts.0.context": "cluster user namespace",
    "clusters.0.cluster": "server proxy-url tls-server-name certificate-authority certificate-authority-data",
    "users.0.user": "token tokenFile client-key client-certificate-data as as-groups as-user-extra exec auth-provider",
}
ODD_VALUES = [
    None, 7, "x", "\0", "http://[", "a:b", "xn--", "/", ["x"], [[]], {"x": 7}, {"command": None}, {"command": 7},
    {"config": None}, {"config": 7},
]  # fmt: skip


@pytest.mark.parametrize("field", [f"{at}.{name}" for at, names in FIELDS.items() for name in names.split()])
def test_invalid_value_is_not_reported_as_a_bug(tmp_path, field):
    *parents, name = field.strip(".").split(".")
    for value in ODD_VALUES:
        config = place = named("a", "https://a.example:6443", {"token": "t"})
        for part in parents:
            place = place[0 if part == "0" else part]
        place.pop("token", None)
        place[name] = value
        try:
            admin_access(save(tmp_path / "config", config))
        except UserError as error:
            if isinstance(error, InternalError) or "temporary" in error.message:
                pytest.fail("\n".join([repr(value), *outline(error)]))

"""Secrets are redacted in every location and encoding, and everything else stays unchanged."""

import base64
import json
import random
import re
import string

import pytest
import yaml

from dpu_operator.commands.gather.plan.redaction import Redaction, decoded, secret_values
from dpu_operator.commands.gather.plan.secret_patterns import names_a_secret
from dpu_operator.plan.objects import manifest, scripts
from tests.clocks import cpu_seconds
from tests.unit.exhaustive_cases import exhaustive_except
from tests.unit.operator.commands.gather import planted
from tools import yamlfiles
from tools.programs import directories

KEY = b"of one gathering"
REDACTION = Redaction(KEY)


class Secrets:
    """Generates distinct secrets, reproducibly for a given seed."""

    def __init__(self, seed):
        self.made = {}
        self._random = random.Random(seed)

    def __call__(self):
        letters = string.ascii_letters + string.digits + "!+.~"
        secret = "".join(self._random.choices(letters, k=self._random.randint(8, 40)))
        self.made[secret] = f"number {len(self.made) + 1}"
        return secret


def written(obj):
    """Serialize the object with newlines and quotes in its strings unescaped."""
    return json.dumps(obj).replace("\\n", "\n").replace('\\"', '"').encode()


def places_of_texts(secret):
    """Yield objects that contain each sample in each kind of field that holds free text."""
    for text in planted.texts(secret):
        yield "ConfigMap", {"kind": "ConfigMap", "data": {"file": text}, "metadata": {"annotations": {"note": text}}}
        yield "Event", {"kind": "Event", "message": text}
        for file in planted.encoded(text):
            files = [{"path": "/etc/x", "contents": {"source": file}}]
            yield "MachineConfig", {"kind": "MachineConfig", "spec": {"config": {"storage": {"files": files}}}}
            yield "binary data", {"kind": "ConfigMap", "binaryData": {"file": planted.encode_base64(file)}}


@pytest.mark.parametrize("seed", exhaustive_except(range(5), 0))
def test_no_secret_survives_in_any_encoding(seed):
    secret = Secrets(seed)
    for where, obj in places_of_texts(secret):
        assert not planted.leaked({where: written(REDACTION.data(obj))}, secret.made), json.dumps(obj)[:600]
    for text in planted.texts(secret):
        for stamp in ("", "2026-12-21T00:00:00.123456789Z ", "Dec 21 00:00:00.123456 dpu-0 dpu-agent[123]: "):
            log = "".join(f"{stamp}{line}\n" for line in text.splitlines())
            assert not planted.leaked({"a log": REDACTION.text(log).encode()}, secret.made), log


def test_search_finds_unredacted_secrets():
    secret = Secrets(0)
    for where, obj in places_of_texts(secret):
        assert planted.leaked({where: written(obj)}, secret.made), json.dumps(obj)[:600]


def test_secret_keeps_key_names_and_certificates():
    pem = "-----BEGIN CERTIFICATE-----\nMIIB\n-----END CERTIFICATE-----\n"
    data = {"password": "aGk=", "tls.crt": planted.encode_base64(pem)}
    applied = {"kubectl.kubernetes.io/last-applied-configuration": json.dumps(data), "owner": "me"}
    found = REDACTION.data(
        {"kind": "Secret", "metadata": {"name": "a", "annotations": applied}, "data": data, "stringData": {"b": "hi"}}
    )
    assert list(found["data"]) == ["password", "tls.crt"]
    assert decoded(found["data"]["tls.crt"]) == pem
    assert found["metadata"] == {"name": "a", "annotations": {"owner": "me"}}
    assert decoded(found["data"]["password"]) == found["stringData"]["b"] == REDACTION.mark("hi")


def test_secret_list_is_redacted():
    found = REDACTION.data(
        {"kind": "SecretList", "items": [{"kind": "Secret", "data": {"x": planted.encode_base64("hi")}}]}
    )
    assert decoded(found["items"][0]["data"]["x"]) == REDACTION.mark("hi")


def test_placeholders_are_stable_within_one_run_only():
    one, other = Redaction(KEY), Redaction(b"of the next one")
    assert one.text("password=hunter2") == one.text("password=hunter2") != one.text("password=hunter3")
    assert one.text("password=hunter2") != other.text("password=hunter2")
    assert re.fullmatch(r"password=redacted-[0-9a-f]{12}", one.text("password=hunter2"))


def test_redaction_is_idempotent():
    for text in planted.texts(Secrets(1)):
        once = REDACTION.text(text)
        assert REDACTION.text(once) == once


def test_known_secret_value_is_redacted_anywhere():
    secret = {
        "kind": "Secret",
        "data": {"user": "bWU=", "word": planted.encode_base64("correct horse!"), "namespace": "dGVuYW50LTE="},
    }
    redaction = Redaction(KEY, secret_values(secret))
    for text in (
        "he said correct horse! again",
        "x=correct%20horse%21&y",
        f"blob {planted.encode_base64('correct horse!')}",
    ):
        assert not planted.leaked({"text": redaction.text(text).encode()}, {"correct horse!": ""})
    assert redaction.text("in tenant-1 by me") == "in tenant-1 by me"


@pytest.mark.parametrize(
    "text",
    [
        'MountVolume.SetUp failed for volume "cert" : secret "ovn-cert" not found',
        "the token expired",
        "secretName: ovn-cert",
        "imagePullSecrets: [{name: a}]",
        "automountServiceAccountToken: false",
        "--token-file /var/run/token",
        "token=$(cat /var/run/token)",
        "quay.io:443/x/y@sha256:" + 32 * "ab",
        "password: null",
        "actions=learn(cookie=0x305,priority=10)",
        "https://api.example.com:6443/a?b=c",
        "the author: me, by the bypass: 1",
        "docker://registry.example.com:5000/a@sha256:" + 32 * "ab",
        "credentials: {}",
        "basic checks passed: 3",
    ],
)
def test_harmless_text_is_unchanged(text):
    assert REDACTION.text(text) == text
    assert REDACTION.data({"message": text}) == {"message": text}


def test_operators_own_objects_are_unchanged():
    """Otherwise a plan made from the gathered files would want to rewrite them."""
    names = ("ovnkube-node-interconnect", "ovnkube-node-central", "dpu-agent", "drain-gate", "role-binding")
    written = [*map(manifest, names), {"kind": "ConfigMap", "data": scripts()}]
    for obj in written:
        assert REDACTION.data(obj) == obj


def test_example_objects_are_unchanged_except_secrets():
    """A false positive in a start script or a ConfigMap would change the output of `render`."""
    folders = (directories.REPOSITORY / "tools/lab/tenant", directories.REPOSITORY / "operator/dpu_operator/examples")
    for path in (path for folder in folders for path in sorted(folder.rglob("*.yaml"))):
        for obj in yamlfiles.everything(path):
            if obj["kind"] != "Secret":
                assert REDACTION.data(obj) == obj, path


@pytest.mark.parametrize(
    ("name", "secret"),
    [
        ("password", True),
        ("DB_PASSWORD", True),
        ("secretAccessKey", True),
        ("client-key-data", True),
        ("userPass", True),
        ("api_key", True),
        (".dockerconfigjson", True),
        ("Cookie", True),
        ("auth", True),
        ("secretName", False),
        ("tokenFile", False),
        ("author", False),
        ("bypass", False),
        ("public-key", False),
        ("cookie", False),
        ("key", False),
    ],
)
def test_secret_field_names_are_recognized(name, *, secret):
    assert names_a_secret(name) is secret


def test_truncated_private_key_is_redacted():
    secret = Secrets(2)
    tail = planted.private_key(secret).partition("\n")[2]
    head = planted.private_key(secret).rpartition("\n-----END")[0]
    for text in (f"{tail}\nmore", f"before\n{head}"):
        assert not planted.leaked({"log": REDACTION.text(text).encode()}, secret.made)


def test_undecodable_data_is_redacted():
    packed = base64.b64encode(b"\xfd7zXZ\x00 and what is in there").decode()
    assert packed not in REDACTION.text(f"source: {packed}")


def test_redacted_yaml_stays_valid():
    for text in planted.texts(Secrets(3)):
        for parse in (json.loads, yaml.safe_load):
            try:
                before = parse(text)
            except ValueError:
                continue
            except yaml.YAMLError:
                continue
            if isinstance(before, dict):
                assert parse(REDACTION.text(text)).keys() == before.keys(), text


@pytest.mark.parametrize(
    "value",
    ["(Tr0ub4dor)x", "<Tr0ub4dor>", "[Tr0ub4dor]", "{SSHA}Tr0ub4dor", "[]Tr0ub4dor", "<nil>Tr0ub4dor", "$A!Tr0ub4dor"],
)
def test_a_password_that_starts_like_syntax_is_redacted(value):
    for text in (f"password: {value}", f"login with password={value} failed", f"run --password {value}"):
        assert "Tr0ub4dor" not in REDACTION.text(text)


@pytest.mark.parametrize(
    "value", ["<nil>", "(null)", "[REDACTED]", "[]", "{", "[1, 2]", '{"a": 1}', "{{ .Values.a }}", "$HOME/a", "$TOKEN"]
)
def test_placeholders_and_structure_stay(value):
    assert REDACTION.text(f"token: {value}") == f"token: {value}"


@pytest.mark.parametrize(
    "name", ["ENCRYPT_KEY", "ENCRYPTIONKEY", "decryptKey", "hmac-key", "LICENSE_KEY", "api_keys", "DB_PW", "creds"]
)
def test_other_names_of_secrets_are_redacted(name):
    assert "Tr0ub4dor" not in REDACTION.text(f"{name}=Tr0ub4dor")
    assert "Tr0ub4dor" not in str(REDACTION.data([{name: "Tr0ub4dor"}, {"name": name, "value": "Tr0ub4dor"}]))


def test_each_string_in_a_list_of_secrets_is_redacted():
    data = {"tokens": ["Tr0ub4dor", "", "hunter2"], "other": ["kept"]}
    expected = data | {"tokens": [REDACTION.mark("Tr0ub4dor"), "", REDACTION.mark("hunter2")]}
    assert REDACTION.data(data) == expected
    for indent in (None, 2):
        assert json.loads(REDACTION.text(json.dumps(data, indent=indent))) == expected


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("before", "piece"),
    [
        ("@ ", "://a:b"), ("", "curl "), ("", "eyJ-"), ("password", "\\"), ("", "A" * 64 + "\n"), ("", "token: ["),
        ("token: ", "["), ("token: [", '"a",'), ("", 'token:["",'), ("", "token: {a"), ("", "token="),
    ],
)  # fmt: skip
def test_redaction_takes_linear_time(before, piece):
    def seconds(length):
        text = before + piece * (length // len(piece))
        return cpu_seconds(lambda: REDACTION.text(text))

    # Noise only adds time, so the faster run is the more accurate one.
    assert min(seconds(40_000), seconds(40_020)) < 30 * seconds(4_000) + 0.1


@pytest.mark.parametrize("value", ['(user=a,password="Tr0ub4dor")', "<password: Tr0ub4dor>", "{token='Tr0ub4dor'}"])
def test_secret_nested_in_another_is_redacted(value):
    assert "Tr0ub4dor" not in REDACTION.text(f"login with auth={value} failed")

"""No secret leaves, wherever it is and however it is written; and what is no secret stays as it was."""

import base64
import json
import random
import re
import string
import time

import pytest
import yaml

from dpu_operator.commands.gather.plan.redaction import Redaction, decoded, secret_values
from dpu_operator.commands.gather.plan.secret_patterns import names_a_secret
from dpu_operator.plan.objects import manifest, scripts
from tests.unit.operator.commands.gather import planted
from tools import yamlfiles
from tools.programs import places

KEY = b"of one gathering"
REDACTION = Redaction(KEY)


class Secrets:
    """Distinct secrets, always the same ones for a seed."""

    def __init__(self, seed):
        self.made = {}
        self._random = random.Random(seed)

    def __call__(self):
        letters = string.ascii_letters + string.digits + "!+.~"
        secret = "".join(self._random.choices(letters, k=self._random.randint(8, 40)))
        self.made[secret] = f"number {len(self.made) + 1}"
        return secret


def written(obj):
    """All texts in it, as they are."""
    return json.dumps(obj).replace("\\n", "\n").replace('\\"', '"').encode()


def places_of_texts(secret):
    """Objects with each text in each of the places that carry some."""
    for text in planted.texts(secret):
        yield "ConfigMap", {"kind": "ConfigMap", "data": {"file": text}, "metadata": {"annotations": {"note": text}}}
        yield "Event", {"kind": "Event", "message": text}
        for file in planted.encoded(text):
            files = [{"path": "/etc/x", "contents": {"source": file}}]
            yield "MachineConfig", {"kind": "MachineConfig", "spec": {"config": {"storage": {"files": files}}}}
            yield "binary data", {"kind": "ConfigMap", "binaryData": {"file": planted.base64_of(file)}}


@pytest.mark.parametrize("seed", range(5))
def test_no_secret_stays_in_any_text_however_that_is_encoded(seed):
    secret = Secrets(seed)
    for where, obj in places_of_texts(secret):
        assert not planted.leaked({where: written(REDACTION.data(obj))}, secret.made), json.dumps(obj)[:600]
    for text in planted.texts(secret):
        for stamp in ("", "2026-12-21T00:00:00.123456789Z ", "Dec 21 00:00:00.123456 dpu-0 dpu-agent[123]: "):
            log = "".join(f"{stamp}{line}\n" for line in text.splitlines())
            assert not planted.leaked({"a log": REDACTION.text(log).encode()}, secret.made), log


def test_the_search_of_these_tests_finds_what_is_not_redacted():
    secret = Secrets(0)
    for where, obj in places_of_texts(secret):
        assert planted.leaked({where: written(obj)}, secret.made), json.dumps(obj)[:600]


def test_of_a_secret_the_names_of_the_keys_stay_and_certificates():
    pem = "-----BEGIN CERTIFICATE-----\nMIIB\n-----END CERTIFICATE-----\n"
    data = {"password": "aGk=", "tls.crt": planted.base64_of(pem)}
    applied = {"kubectl.kubernetes.io/last-applied-configuration": json.dumps(data), "owner": "me"}
    found = REDACTION.data(
        {"kind": "Secret", "metadata": {"name": "a", "annotations": applied}, "data": data, "stringData": {"b": "hi"}}
    )
    assert list(found["data"]) == ["password", "tls.crt"]
    assert decoded(found["data"]["tls.crt"]) == pem
    assert found["metadata"] == {"name": "a", "annotations": {"owner": "me"}}
    assert decoded(found["data"]["password"]) == found["stringData"]["b"] == REDACTION.mark("hi")


def test_a_list_of_secrets_is_redacted_like_each_of_them():
    found = REDACTION.data(
        {"kind": "SecretList", "items": [{"kind": "Secret", "data": {"x": planted.base64_of("hi")}}]}
    )
    assert decoded(found["items"][0]["data"]["x"]) == REDACTION.mark("hi")


def test_equal_secrets_have_the_same_word_within_one_gathering_only():
    one, other = Redaction(KEY), Redaction(b"of the next one")
    assert one.text("password=hunter2") == one.text("password=hunter2") != one.text("password=hunter3")
    assert one.text("password=hunter2") != other.text("password=hunter2")
    assert re.fullmatch(r"password=redacted-[0-9a-f]{12}", one.text("password=hunter2"))


def test_what_is_redacted_once_stays_as_it_is():
    for text in planted.texts(Secrets(1)):
        once = REDACTION.text(text)
        assert REDACTION.text(once) == once


def test_the_value_of_a_secret_is_found_in_texts_that_do_not_call_it_one():
    secret = {
        "kind": "Secret",
        "data": {"user": "bWU=", "word": planted.base64_of("correct horse!"), "namespace": "dGVuYW50LTE="},
    }
    redaction = Redaction(KEY, secret_values(secret))
    for text in (
        "he said correct horse! again",
        "x=correct%20horse%21&y",
        f"blob {planted.base64_of('correct horse!')}",
    ):
        assert not planted.leaked({"text": redaction.text(text).encode()}, {"correct horse!": ""})
    assert redaction.text("in tenant-1 by me") == "in tenant-1 by me"


@pytest.mark.parametrize(
    "text",
    [
        'MountVolume.SetUp failed for volume "cert" : secret "ovn-cert" not found',
        "the token expired", "secretName: ovn-cert", "imagePullSecrets: [{name: a}]", "automountServiceAccountToken: false",
        "--token-file /var/run/token", "token=$(cat /var/run/token)", "quay.io:443/x/y@sha256:" + 32 * "ab", "password: null",
        "actions=learn(cookie=0x305,priority=10)", "https://api.example.com:6443/a?b=c", "the author: me, by the bypass: 1",
        "docker://registry.example.com:5000/a@sha256:" + 32 * "ab", "credentials: {}", "basic checks passed: 3",
    ],
)  # fmt: skip
def test_what_is_no_secret_stays(text):
    assert REDACTION.text(text) == text
    assert REDACTION.data({"message": text}) == {"message": text}


def test_what_the_operator_writes_itself_stays():
    """Else a render of what was gathered would want to write it anew."""
    names = ("ovnkube-node-interconnect", "ovnkube-node-central", "dpu-agent", "drain-gate", "role-binding")
    written = [*map(manifest, names), {"kind": "ConfigMap", "data": scripts()}]
    for obj in written:
        assert REDACTION.data(obj) == obj


def test_what_the_tenants_and_the_operator_have_stays_but_for_secrets():
    """A false alarm in a start script or a ConfigMap would change what `render` makes of it."""
    folders = (places.REPOSITORY / "tools/lab/tenant", places.REPOSITORY / "operator/dpu_operator/examples")
    for path in (path for folder in folders for path in sorted(folder.rglob("*.yaml"))):
        for obj in yamlfiles.everything(path):
            if obj["kind"] != "Secret":
                assert REDACTION.data(obj) == obj, path


@pytest.mark.parametrize(
    ("name", "secret"),
    [
        ("password", True), ("DB_PASSWORD", True), ("secretAccessKey", True), ("client-key-data", True), ("userPass", True),
        ("api_key", True), (".dockerconfigjson", True), ("Cookie", True), ("auth", True), ("secretName", False),
        ("tokenFile", False), ("author", False), ("bypass", False), ("public-key", False), ("cookie", False), ("key", False),
    ],
)  # fmt: skip
def test_a_name_tells_whether_a_secret_is_behind_it(name, *, secret):
    assert names_a_secret(name) is secret


def test_a_key_whose_beginning_was_cut_off_does_not_stay():
    secret = Secrets(2)
    tail = planted.private_key(secret).partition("\n")[2]
    head = planted.private_key(secret).rpartition("\n-----END")[0]
    for text in (f"{tail}\nmore", f"before\n{head}"):
        assert not planted.leaked({"log": REDACTION.text(text).encode()}, secret.made)


def test_what_cannot_be_looked_into_does_not_stay():
    packed = base64.b64encode(b"\xfd7zXZ\x00 and what is in there").decode()
    assert packed not in REDACTION.text(f"source: {packed}")


def test_a_file_of_yaml_is_as_valid_as_before():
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


@pytest.mark.parametrize(
    ("before", "piece"),
    [
        ("@ ", "://a:b"), ("", "curl "), ("", "eyJ-"), ("password", "\\"), ("", "A" * 64 + "\n"), ("", "token: ["),
        ("token: ", "["), ("token: [", '"a",'), ("", 'token:["",'), ("", "token: {a"), ("", "token="),
    ],
)  # fmt: skip
def test_redaction_takes_linear_time(before, piece):
    def seconds(length):
        began = time.process_time()
        REDACTION.text(before + piece * (length // len(piece)))
        return time.process_time() - began

    assert seconds(40_000) < 30 * seconds(4_000) + 0.1


@pytest.mark.parametrize("value", ['(user=a,password="Tr0ub4dor")', "<password: Tr0ub4dor>", "{token='Tr0ub4dor'}"])
def test_a_secret_inside_the_value_of_another_is_redacted(value):
    assert "Tr0ub4dor" not in REDACTION.text(f"login with auth={value} failed")

"""Secret data never leaks. One resource goes through its whole lifecycle and every failure, with marked Secrets."""

import base64
import contextlib
import json
import secrets
import time

import pytest

from tests.cluster import health
from tests.cluster.spaces import machine_config, operating, resource, settled, spaces
from tools.lab import operator_run
from tools.lab.cluster import audit
from tools.lab.cluster.client import ApiError, kind_of
from tools.lab.cluster.kubeconfig import Access
from tools.lab.stage import CONFIG, Stage
from tools.lab.tenant.credentials import DAY, mint
from tools.lab.tenant.tenant import CENTRAL, INTERCONNECT, NAMESPACE

POLICY = "admissionregistration.k8s.io/v1/ValidatingAdmissionPolicy"
VALID, SYNCED = "TenantCredentialsValid", "TenantObjectsSynced"


class SecretHistory:
    """One resource and its Secrets. `marks` records every secret value used, and `seen` every state of the resource."""

    def __init__(self, stage, space):
        self.stage, self.space = stage, space
        self.admin, self.tenant = stage.lab.infra.admin, stage.lab.tenant.admin
        self.marks = {}
        self.seen = []

    def mark(self, what):
        """Create and record a unique marker string."""
        self.marks[what] = f"mark-{secrets.token_hex(12)}"
        return self.marks[what]

    def kubeconfig(self, days, account=None):
        """Return a valid kubeconfig, recording its token's claims and signature as markers."""
        access = self.stage.lab.credentials.access(seconds=days * DAY)
        if account is not None:
            access = Access(access.server, access.ca, token=mint(self.tenant, *account))
        _, claims, signature = str(access.token).split(".")
        self.marks |= {f"claims {days} {account}": claims, f"signature {days} {account}": signature}
        return access.kubeconfig(self.mark(f"user {days} {account}"), "tenant")

    def put(self, kubeconfig):
        """Write the kubeconfig to the resource's Secret."""
        operator_run.kubeconfig_secret(self.admin, self.space, kubeconfig)

    def certificate(self, what):
        """Put a new marker into the tenant's ovn-cert."""
        data = {"data": {"marked": base64.b64encode(self.mark(what).encode()).decode()}}
        self.tenant.patch("v1/Secret", "ovn-cert", data, NAMESPACE)

    def copied(self, what):
        """Return whether the copy of ovn-cert has this marker, which proves that the operator has read it."""
        secret = self.admin.find("v1/Secret", "ovn-cert", self.space) or {}
        return base64.b64decode((secret.get("data") or {}).get("marked", "")).decode() == self.marks[what]

    def until(self, condition, reason, message=""):
        """Wait for a condition, then record the resource."""

        def holds():
            now = self.stage.conditions(self.space).get(condition, {})
            return now.get("reason") == reason and message in now["message"]

        self.stage.wait(holds, f"{condition} {reason} {message}")
        self.record_state()

    def record_state(self):
        """Record the resource's current state."""
        self.seen.append(self.stage.resource(self.space))


@pytest.fixture(scope="module")
def central(installed):
    """A tenant with the central topology, whose DPUs need its ovn-cert Secret."""
    installed.lab.refill_tenant(CENTRAL)
    yield installed
    installed.lab.refill_tenant(INTERCONNECT)


@pytest.mark.parametrize("style", ["text", "json"])
def test_secrets_never_leak_into_logs_events_or_status(central, tmp_path, style):
    stage = Stage(central.lab, tmp_path, options=("--verbose", "--log-format", style))
    stage.account.write_kubeconfig(stage.kubeconfig)
    space = f"secrets-{style}"
    history = SecretHistory(stage, space)
    with spaces(stage, [space], history.kubeconfig(days=2)), operating(stage):
        foreign_then_created(history)
        rotated(history)
        broken(history)
        revoked(history)
        refused_by_infra(history)
        history.record_state()
        rest = non_secret_objects(history)
        deleted(history)

    assert len(history.marks) > 12
    log = stage.process.text()
    assert f"{space}/cluster" in log
    assert "TemporaryError" in log or "handler" in log.lower(), "the log is not verbose"
    everything = {
        "the log": log,
        "the resource": json.dumps(history.seen),
        "its Events": json.dumps(central.lab.infra.admin.list("v1/Event", space)),
        "the created objects": rest,
        "a request": "\n".join(
            each.uri for cluster in central.lab.clusters for each in audit.requests(cluster.audit_log)
        ),
    }
    for what, mark in history.marks.items():
        shapes = encodings(mark)
        for where, text in everything.items():
            assert not [shape for shape in shapes if shape in text], f"the {what} is in {where}"
    notes = {note for each in history.seen for note in each["metadata"].get("annotations", {})}
    handlers = {f"dpu.openshift.io/{name}" for name in ("kopf-managed", "remove", "touch-dummy")}
    assert notes <= handlers, "kopf stores more on the resource than the progress of its one handler"


def foreign_then_created(history):
    """Start with a foreign Secret that has our name, then delete it so that the tenant's Secret is copied."""
    data = {"stringData": {"theirs": history.mark("foreign Secret")}}
    metadata = {"name": "ovn-cert", "namespace": history.space}
    history.admin.create({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, **data})
    history.certificate("first ovn-cert")
    history.admin.create(resource(history.space, ovnKubeImage="registry.example.com/ovnkube:4.13"))
    history.until(SYNCED, "ForeignObject", "Secret ovn-cert")
    history.admin.delete("v1/Secret", "ovn-cert", history.space)
    history.stage.wait(lambda: settled(history.stage, history.space), "the resource to settle")
    assert history.copied("first ovn-cert")
    history.certificate("second ovn-cert")
    history.stage.wait(lambda: history.copied("second ovn-cert"), "the copy to be updated")
    history.record_state()


def rotated(history):
    """Rotate the token. The new one is recognized by its expiry date."""
    history.put(history.kubeconfig(days=5))
    history.until(VALID, "Valid", f"{time.strftime('%Y-%m-%d', time.gmtime(time.time() + 5 * DAY))}")


def broken(history):
    """Try various invalid kubeconfigs."""

    def changed(change):
        config = json.loads(history.kubeconfig(days=3))
        change(config["users"][0]["user"], config["clusters"][0]["cluster"])
        return json.dumps(config)

    plugin = {
        "command": history.mark("command"),
        "env": [{"name": "PASSWORD", "value": history.mark("plugin's password")}],
    }
    address = f"https://admin:{history.mark('password in the address')}@127.0.0.1"
    cases = {
        "starts a program": changed(lambda user, _: user.update(exec=plugin)),
        "user name and a password": changed(lambda user, _: user.update(password=history.mark("password"))),
        "not valid YAML": f"password: {history.mark('no YAML')}\n\t: [",
        "token contains spaces": changed(
            lambda user, _: user.update(token=f"{history.mark('token')}\n{history.mark('second line')}")
        ),
        "names a file": changed(lambda user, _: user.update(tokenFile=f"/{history.mark('path')}")),
        "server address contains a user name": changed(lambda _, cluster: cluster.update(server=address)),
    }
    for message, text in cases.items():
        history.put(text)
        history.until(VALID, "KubeconfigRefused", message)


def revoked(history):
    """Use a token whose account is deleted before its first use, so that the API server has not cached it."""
    account = ("default", f"gone-{history.space}")
    metadata = {"namespace": account[0], "name": account[1]}
    history.tenant.create({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": metadata})
    text = history.kubeconfig(1, account)
    history.tenant.delete("v1/ServiceAccount", account[1], account[0])
    history.put(text)
    history.until(VALID, "Unauthorized")
    history.put(history.kubeconfig(days=4))
    history.until(VALID, "Valid")


def refused_by_infra(history):
    """Make the infra API server reject the Secret and quote it in the error, as admission webhooks may."""
    with policy_that_quotes(history):
        history.certificate("quoted ovn-cert")
        history.until("Degraded", "WriteFailed", "Secret")
    history.stage.wait(lambda: history.copied("quoted ovn-cert"), "the copy to be updated", timeout=60)


@contextlib.contextmanager
def policy_that_quotes(history):
    """Install an admission policy whose rejection message contains the Secret's data."""
    name = f"quote-{history.space}"
    rule = {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["UPDATE"], "resources": ["secrets"]}
    space = {"matchLabels": {"kubernetes.io/metadata.name": history.space}}
    spec = {
        "failurePolicy": "Fail",
        "matchConstraints": {"resourceRules": [rule], "namespaceSelector": space},
        "validations": [
            {"expression": "object.metadata.name != 'ovn-cert'", "messageExpression": "string(object.data.marked)"}
        ],
    }
    version = POLICY.rpartition("/")[0]
    binding = {"policyName": name, "validationActions": ["Deny"]}
    history.admin.apply(
        {"apiVersion": version, "kind": "ValidatingAdmissionPolicy", "metadata": {"name": name}, "spec": spec}
    )
    bound = {
        "apiVersion": version,
        "kind": "ValidatingAdmissionPolicyBinding",
        "metadata": {"name": name},
        "spec": binding,
    }
    history.admin.apply(bound)
    try:
        history.stage.wait(lambda: _quotes(history.admin, history.space), "the policy to be enforced")
        yield
    finally:
        history.admin.delete(f"{POLICY}Binding", name)
        history.admin.delete(POLICY, name)


def _quotes(admin, space):
    """Return whether the policy is in effect, using a dry run."""
    secret = admin.get("v1/Secret", "ovn-cert", space)
    path = admin.resource("v1/Secret").path(space, "ovn-cert")
    try:
        admin.request("PUT", path, secret | {"metadata": secret["metadata"] | {"labels": {}}}, query="dryRun=All")
    except ApiError as error:
        return str(secret["data"]["marked"]) in error.message
    return False


def non_secret_objects(history):
    """Return all of the operator's objects except Secrets, as JSON."""
    kinds = [kind for kind in health.MADE_KINDS if kind != "v1/Secret"]
    items = [item for kind in kinds for item in history.admin.list(kind, history.space)]
    items.append(history.admin.get(health.MACHINE_CONFIG, machine_config(history.space)))
    assert "apps/v1/DaemonSet" in map(kind_of, items)
    return json.dumps(items)


def deleted(history):
    """Delete the resource and record its states, because kopf annotates it while the handler waits."""
    history.admin.delete(CONFIG, "cluster", history.space)

    def gone():
        items = history.admin.list(CONFIG, history.space)
        history.seen += items
        return not items

    history.stage.wait(gone, "the resource to be gone")


def encodings(mark):
    """Return a marker in plain text and in base64 at each of the three possible alignments."""
    shapes = {mark}
    for lead in range(3):
        encoded = base64.b64encode(b"x" * lead + mark.encode()).decode()
        shapes.add(encoded[4 if lead else 0 : -4])
    return shapes

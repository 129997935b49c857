"""Runs `add-tenant` against clusters in memory, and the operator's plans from any earlier state of them."""

import base64
import dataclasses
import json

import yaml

from dpu_operator.apply import executor
from dpu_operator.commands.add_tenant import add_tenant, endpoint, revocation
from dpu_operator.commands.render import folder
from dpu_operator.hosts import operator_pass, tenant_reader
from dpu_operator.hosts.plan.impersonation import ROLE_REF, admitted_hosts
from dpu_operator.hosts.plan.observation import Observation
from dpu_operator.kube.kubeconfig.vetting import vet
from dpu_operator.model.clusters import Visibility
from dpu_operator.model.fields import dig
from dpu_operator.model.kinds import NODE, SECRET
from dpu_operator.observe import snapshot
from dpu_operator.observe.snapshot import Installed
from dpu_operator.plan import compose
from tests.unit.operator.account_tokens import token
from tests.unit.operator.api_server import ApiServer
from tests.unit.operator.cli_runner import run
from tests.unit.operator.example_world import AGENT, NAMESPACE, NOW, TENANT_NAMESPACE, TREE, secret
from tests.unit.operator.hosts.hand_over_world import prepared_world
from tests.unit.operator.operator_stage import CONFIG, kubeconfig
from tools.lab.stage import config

RUNNING = Installed(lease=Visibility.PRESENT, holder="pod x", may_not_read=("secrets",), may_pull=True, refusal="")

HOSTS = ["dpu-host-0", "dpu-host-1", "dpu-host-2"]
OF_OPERATOR = "tenant-kubeconfig"
OF_DPUS = "tenant-kubeconfig-dpus"


class Server(ApiServer):
    """Adds the requests that only the command makes."""

    async def apply(self, ref, obj, *, force=True, dry_run=False):
        if dry_run:
            return self.clone().apply_now(ref, obj)
        await self._write("apply", ref, obj)
        if version := dig(obj, "metadata", "resourceVersion"):
            self.patch_now(ref, {"metadata": {"resourceVersion": version}})  # checks the precondition
        return self.apply_now(ref, obj, force=force)

    async def delete(self, ref, *, uid=None, at_once=False):
        await super().delete(ref, uid=uid)

    async def create_token(self, account, *, seconds):
        await self._write("create", account, {})
        return token(account.name, NOW, seconds, uid=self.objects[account]["metadata"]["uid"]), "2030-01-01"


class Site:
    """A tenant with node identity, whose three hosts are in `spec.hosts`."""

    def __init__(self, monkeypatch, tmp_path, capsys):
        world = prepared_world(len(HOSTS))
        self.infra = Server(world.infra.objects.values())
        self.tenant = Server(world.tenant.objects.values())
        self.infra.remove(secret(OF_OPERATOR))
        self.infra.remove(CONFIG)
        self.stated = config(NAMESPACE, kubeConfigFile=OF_OPERATOR, nodeKubeConfigFile=OF_DPUS, hosts={"names": HOSTS})
        self.file = tmp_path / "config.yaml"
        self._capsys = capsys

        def connect(access, **_):
            return self.infra if "infra" in access.host else self.tenant

        async def installed(*_):
            return RUNNING

        monkeypatch.setattr(add_tenant, "infra_access", lambda _: vet(kubeconfig("https://api.infra.example:6443")))
        monkeypatch.setattr(add_tenant, "tenant_access", lambda _: vet(kubeconfig()))
        monkeypatch.setattr(add_tenant, "Cluster", connect)
        monkeypatch.setattr(endpoint, "Cluster", connect)
        monkeypatch.setattr(snapshot, "installed", installed)
        monkeypatch.setattr(revocation, "TOKEN_CACHE", 0)

    def run(self, *options):
        """Run the command, and return its exit code, standard output and standard error."""
        self.file.write_text(yaml.safe_dump(self.stated))
        return run(self._capsys, "add-tenant", "-f", str(self.file), "--tenant-kubeconfig=admin", *options)

    def add_tenant(self, *options, code=0):
        """Run the command without a prompt, and return all of its output."""
        result, out, err = self.run("--yes", *options)
        assert result == code, err
        return out + err

    def add_tenant_as_json(self, *options):
        return json.loads(self.run("--yes", "-o", "json", *options)[1])

    def before_each_write(self, action):
        """Await `action(ref)` before each write of the command, but not before those of the action itself."""

        async def gate(ref):
            self.infra.gate = self.tenant.gate = None
            await action(ref)
            self.infra.gate = self.tenant.gate = gate

        self.infra.gate = self.tenant.gate = gate if action else None

    def view(self):
        return View(self.infra.objects[CONFIG], dict(self.infra.objects), dict(self.tenant.objects))

    async def react(self, view=None):
        """Make the operator's writes to the role and to the pods' Secrets."""
        view = view or self.view()
        tenant = ApiServer()
        tenant.objects = view.tenant
        side = await tenant_reader.read_tenant(tenant, namespace=TENANT_NAMESPACE)
        infra = folder.infra_cluster(view.config, view.infra, images={"agent": AGENT}, now=NOW)
        nodes = {ref.name: node for ref, node in view.tenant.items() if ref.kind == NODE}
        _, needed = operator_pass.plan(Observation(side, nodes, {}, {}, infra, NOW, by_operator=True))
        for change in (each for each in needed.writes if each.ref == ROLE_REF):
            await operator_pass._write_change(self.tenant, change)
        for step in compose.plan(infra, side.tenant, tree=TREE).steps:
            if step.ref.kind == SECRET:
                await executor.apply(step, self.infra)

    def admitted(self):
        return list(admitted_hosts(self.tenant.objects[ROLE_REF]))

    def stored_token(self, name):
        return vet(base64.b64decode(self.infra.objects[secret(name)]["data"]["config"])).token

    def given_tokens(self, name):
        """Return each token that was ever written to a Secret of the pods, as a watch of it would deliver them."""
        written = (dig(body, "data", "token") for _, ref, body in self.infra.writes if ref == secret(name))
        return {base64.b64decode(each).decode() for each in written if each}


@dataclasses.dataclass
class View:
    """What the operator's watches have delivered. Each part can lag behind the others."""

    config: dict
    infra: dict
    tenant: dict

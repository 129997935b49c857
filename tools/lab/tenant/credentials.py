"""The two tenant accounts that `dpu-operator tenant-rbac` defines, and ways to invalidate their credentials."""

import base64
import datetime as dt
import json
from collections.abc import Collection

from tools.lab.cluster import pki
from tools.lab.cluster.client import Client, Object, kind_of, name_of, namespace_of
from tools.lab.cluster.controlplane import ControlPlane
from tools.lab.cluster.kubeconfig import Access
from tools.programs import directories

NAMESPACE = "dpu-network-operator"
OPERATOR = "dpu-operator"
PODS = "dpu-ovnkube"
HOSTS = ("dpu-host-0", "dpu-host-1", "dpu-host-2")
"""The tenant's nodes that have a DPU."""
EXAMPLE = directories.REPOSITORY / "operator/dpu_operator/examples/ovnkubeconfig.yaml"
VERSION = "config.openshift.io/v1/ClusterVersion"
DAY = 86400


def user_name(account: str) -> str:
    """Return an account's user name as it appears in the audit log."""
    return f"system:serviceaccount:{NAMESPACE}:{account}"


def printed(
    release: str = "", nodes: Collection[str] = HOSTS, tenant_namespace: str = "", /, **options: bool
) -> list[Object]:
    """Return the objects that `dpu-operator tenant-rbac` prints for these options and this `tenantNamespace`."""
    # Import late: the operator's libraries are slow to load, and most lab commands do not need them.
    from dpu_operator.commands.files.resource_file import load_config
    from dpu_operator.commands.tenant_rbac import rbac_objects
    from dpu_operator.commands.tenant_rbac.tenant_rbac import build_purpose

    config = load_config(EXAMPLE)
    if tenant_namespace:
        config["spec"]["tenantNamespace"] = tenant_namespace
    if options.pop("taints", False):
        config["spec"]["maintenance"] = {"taintHosts": "Enabled"}
    return rbac_objects.objects(build_purpose(config, release, nodes, **options))


class TenantCredentials:
    """Creates and revokes the operator's and the DPUs' access to one tenant."""

    def __init__(self, tenant: ControlPlane) -> None:
        self.tenant = tenant
        self._made: list[Object] = []
        self._kept: dict[str, tuple[str, str]] = {}

    @property
    def operator_user(self) -> str:
        """The operator's user name as it appears in the audit log."""
        return user_name(OPERATOR)

    def install(self, *, release: str = "", nodes: Collection[str] = HOSTS, **options: bool) -> None:
        """Apply the objects that the command prints, and delete any that an earlier call created and it no longer does.

        Args:
            release: the tenant release to assume; by default its current one.
            nodes: the nodes that the DPUs' account may act for.
            options: the command's `node_identity`, `card_macs`, `maintenance` and `token_renewal` options, and
                `taints` for a resource with `taintHosts`.
        """
        release = release or cluster_release(self.tenant.admin.find(VERSION, "version"))
        wanted = printed(release, nodes, **options)
        for item in wanted:
            self.tenant.admin.apply(item)
        kept = {_key(item) for item in wanted}
        for item in self._made:
            if _key(item) not in kept:
                self.tenant.admin.delete(*_key(item))
        self._made = wanted

    def remove(self) -> None:
        """Delete the accounts and their RBAC, leaving only the namespace."""
        for item in self._made:
            if item["kind"] != "Namespace":
                self.tenant.admin.delete(*_key(item))
        self._made = []

    def access(self, account: str = OPERATOR, *, seconds: int = DAY, server: str | None = None) -> Access:
        """Return credentials with a new token, by default through the tenant's proxy."""
        token = mint(self.tenant.admin, NAMESPACE, account, seconds)
        return Access(server or self.tenant.url, self.tenant.authority.cert, token=token)

    def kubeconfig(self, account: str = OPERATOR, *, seconds: int = DAY, server: str | None = None) -> str:
        """Return a kubeconfig for a Secret, with a new token, the proxy's address and the embedded CA."""
        return self.access(account, seconds=seconds, server=server).kubeconfig(account, "tenant")

    def aged_token(self, account: str, *, days: int, of: int) -> str:
        """Return a token as the API server would have issued it `days` ago, with a lifetime `of` that many days."""
        header, encoded, _ = mint(self.tenant.admin, NAMESPACE, account, of * DAY).split(".")
        claims = json.loads(base64.urlsafe_b64decode(f"{encoded}=="))
        claims |= {key: claims[key] - days * DAY for key in ("iat", "nbf", "exp")}
        return pki.signed_token(header, claims, (self.tenant.folder / "pki" / "accounts.key").read_text())

    def kept_kubeconfig(self, account: str = OPERATOR) -> str:
        """Return the same kubeconfig for as long as the account exists, so that rewriting its Secret is a no-op."""
        uid = self.tenant.admin.get("v1/ServiceAccount", account, NAMESPACE)["metadata"]["uid"]
        known = self._kept.get(account)
        if known is None or known[0] != uid:
            known = self._kept[account] = uid, self.kubeconfig(account)
        return known[1]

    def certificate_kubeconfig(self, *, seconds: float) -> str:
        """Return an operator kubeconfig whose certificate expires in `seconds`. Tokens last at least 10 minutes."""
        pair = self.tenant.authority.client(self.operator_user, (), dt.timedelta(seconds=seconds))
        return Access(self.tenant.url, self.tenant.authority.cert, pair).kubeconfig(OPERATOR, "tenant")

    def kubeconfig_for_swapped_ca(self) -> str:
        """Return an operator kubeconfig that trusts the CA in use after `swap_ca`."""
        access = self.access()
        return Access(access.server, self.tenant.other_authority.cert, token=access.token).kubeconfig(
            OPERATOR, "tenant"
        )

    def revoke(self) -> None:
        """Delete the operator's ServiceAccount, so that its tokens get 401 within 10 s.

        Every API server caches successful token authentication for 10 s.
        """
        self.tenant.admin.delete("v1/ServiceAccount", OPERATOR, NAMESPACE)

    def restore(self) -> str:
        """Recreate the account and return a new kubeconfig. The old tokens stay invalid."""
        self.install()
        return self.kubeconfig()

    def swap_ca(self) -> None:
        """Restart the API server with a certificate from a CA that no kubeconfig trusts."""
        self.tenant.restart_api("other-server")

    def swap_ca_back(self) -> None:
        """Restart the API server with its original certificate."""
        self.tenant.restart_api("server")


def cluster_release(version: Object | None) -> str:
    """Return the release in a ClusterVersion, or '' if there is none."""
    return str((version or {}).get("status", {}).get("desired", {}).get("version", ""))


def _key(item: Object) -> tuple[str, str, str | None]:
    return kind_of(item), name_of(item), namespace_of(item)


def mint(admin: Client, namespace: str, name: str, seconds: int = DAY) -> str:
    """Return a new ServiceAccount token from the TokenRequest API."""
    path = admin.resource("v1/ServiceAccount").path(namespace, name, "token")
    wanted = {
        "apiVersion": "authentication.k8s.io/v1",
        "kind": "TokenRequest",
        "spec": {"expirationSeconds": seconds},
    }
    token: str = admin.request("POST", path, wanted)["status"]["token"]
    return token

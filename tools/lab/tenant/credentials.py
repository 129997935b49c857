"""The two accounts that people make in a tenant by `dpu-operator tenant-rbac`, and the ways in which they can go bad."""

import datetime as dt
from collections.abc import Collection

from tools.lab.cluster.client import Client, Object, kind_of, name_of, namespace_of
from tools.lab.cluster.controlplane import ControlPlane
from tools.lab.cluster.kubeconfig import Access
from tools.programs import places

NAMESPACE = "dpu-network-operator"
OPERATOR, PODS = "dpu-operator", "dpu-ovnkube"
HOSTS = ("dpu-host-0", "dpu-host-1", "dpu-host-2")
"""The tenant's nodes that have a DPU."""
EXAMPLE = places.REPOSITORY / "operator/dpu_operator/examples/ovnkubeconfig.yaml"
VERSION = "config.openshift.io/v1/ClusterVersion"
DAY = 86400


def user_of(account: str) -> str:
    """The user name of an account, as the audit log has it."""
    return f"system:serviceaccount:{NAMESPACE}:{account}"


def printed(
    release: str = "", nodes: Collection[str] = HOSTS, tenant_namespace: str = "", /, **options: bool
) -> list[Object]:
    """What `dpu-operator tenant-rbac` prints with these options of its, for a resource with this `tenantNamespace`."""
    # Here, since most of what a lab does needs nothing of the product, whose libraries take their time.
    from dpu_operator.commands.files.resource_file import config_of
    from dpu_operator.commands.tenant_rbac import plan as tenant_rbac
    from dpu_operator.commands.tenant_rbac.tenant_rbac import build_purpose

    config = config_of(EXAMPLE)
    if tenant_namespace:
        config["spec"]["tenantNamespace"] = tenant_namespace
    return tenant_rbac.objects(build_purpose(config, release, nodes, **options))


class TenantCredentials:
    """Makes and breaks the operator's and the DPUs' access to one tenant."""

    def __init__(self, tenant: ControlPlane) -> None:
        self.tenant = tenant
        self._made: list[Object] = []
        self._kept: dict[str, tuple[str, str]] = {}

    @property
    def operator_user(self) -> str:
        """The operator's user name, as the audit log has it."""
        return user_of(OPERATOR)

    def install(self, *, release: str = "", nodes: Collection[str] = HOSTS, **options: bool) -> None:
        """Have exactly what the command prints for this tenant, or for one of another release.

        Args:
            release: of the tenant; without it the one that it has.
            nodes: those that the DPUs' account may act for.
            options: `node_identity`, `card_macs` and `maintenance`, as the command has them.

        """
        release = release or release_of(self.tenant.admin.find(VERSION, "version"))
        wanted = printed(release, nodes, **options)
        for item in wanted:
            self.tenant.admin.apply(item)
        kept = {_key(item) for item in wanted}
        for item in self._made:
            if _key(item) not in kept:
                self.tenant.admin.delete(*_key(item))
        self._made = wanted

    def remove(self) -> None:
        """Leave nothing of them but their namespace, as the tenant was before somebody followed the manual."""
        for item in self._made:
            if item["kind"] != "Namespace":
                self.tenant.admin.delete(*_key(item))
        self._made = []

    def access(self, account: str = OPERATOR, *, seconds: int = DAY, server: str | None = None) -> Access:
        """A fresh token of an account, through the tenant's proxy."""
        token = mint(self.tenant.admin, NAMESPACE, account, seconds)
        return Access(server or self.tenant.url, self.tenant.authority.cert, token=token)

    def kubeconfig(self, account: str = OPERATOR, *, seconds: int = DAY, server: str | None = None) -> str:
        """The kubeconfig that belongs into a Secret: token, proxy address, CA embedded."""
        return self.access(account, seconds=seconds, server=server).kubeconfig(account, "tenant")

    def kept_kubeconfig(self, account: str = OPERATOR) -> str:
        """The same one for as long as its account lives, so that to hand it out again changes nothing."""
        uid = self.tenant.admin.get("v1/ServiceAccount", account, NAMESPACE)["metadata"]["uid"]
        known = self._kept.get(account)
        if known is None or known[0] != uid:
            known = self._kept[account] = uid, self.kubeconfig(account)
        return known[1]

    def certificate_kubeconfig(self, *, seconds: float) -> str:
        """The operator's account by a client certificate that ends in so many seconds (a token lives at least 10 minutes)."""
        pair = self.tenant.authority.client(self.operator_user, (), dt.timedelta(seconds=seconds))
        return Access(self.tenant.url, self.tenant.authority.cert, pair).kubeconfig(OPERATOR, "tenant")

    def kubeconfig_for_swapped_ca(self) -> str:
        """The operator's account, trusting the authority that serves after `swap_ca`."""
        access = self.access()
        return Access(access.server, self.tenant.other_authority.cert, token=access.token).kubeconfig(
            OPERATOR, "tenant"
        )

    def revoke(self) -> None:
        """Delete the operator's ServiceAccount: its tokens are refused (401), at the latest 10 s from now.

        An API server remembers for 10 s that a token was good; that is so on every cluster.
        """
        self.tenant.admin.delete("v1/ServiceAccount", OPERATOR, NAMESPACE)

    def restore(self) -> str:
        """The account again, under the same name; a new kubeconfig, for the old tokens stay dead."""
        self.install()
        return self.kubeconfig()

    def swap_ca(self) -> None:
        """Restart the API server with a certificate from an authority that no kubeconfig trusts."""
        self.tenant.restart_api("other-server")

    def swap_ca_back(self) -> None:
        """Restart it with its own certificate."""
        self.tenant.restart_api("server")


def release_of(version: Object | None) -> str:
    """The release of a tenant with this ClusterVersion; '' without one."""
    return str((version or {}).get("status", {}).get("desired", {}).get("version", ""))


def _key(item: Object) -> tuple[str, str, str | None]:
    return kind_of(item), name_of(item), namespace_of(item)


def mint(admin: Client, namespace: str, name: str, seconds: int = DAY) -> str:
    """A ServiceAccount token, by TokenRequest."""
    path = admin.resource("v1/ServiceAccount").path(namespace, name, "token")
    wanted = {
        "apiVersion": "authentication.k8s.io/v1",
        "kind": "TokenRequest",
        "spec": {"expirationSeconds": seconds},
    }
    token: str = admin.request("POST", path, wanted)["status"]["token"]
    return token

"""Reads the infra cluster's registry settings: pull secret, mirrors and certificate authorities."""

from dpu_operator.kube.client import Cluster
from dpu_operator.kube.errors import ApiError, ClusterError
from dpu_operator.model.fields import map_at, text_at
from dpu_operator.model.kinds import CONFIG_MAP, IMAGE_CONFIG, MACHINE_CONFIG, PROXY, SECRET, Kind, Obj
from dpu_operator.model.objects import Ref
from dpu_operator.observe.scope import MIRROR_KINDS
from dpu_operator.registry.access.sources import RegistrySettings, build_sources

CONFIG_NAMESPACE = "openshift-config"
PULL_SECRET = Ref(SECRET, CONFIG_NAMESPACE, "pull-secret")
"""The global pull secret, which every node uses."""
USER_BUNDLE = "user-ca-bundle"
"""The installer's ConfigMap for a disconnected site's CAs.

The machine-config-operator makes every node trust these and the cluster proxy's CAs (`getTrustedBundle`).
"""


async def registry_sources(
    cluster: Cluster, delivery: Kind = MACHINE_CONFIG, *, namespace: str = "", reader: str = "the operator"
) -> RegistrySettings:
    """Read infra's pull secret, mirror sets and certificate authorities.

    They are read for each attempt of an image lookup. Anything unreadable is skipped, and mentioned if the lookup
    fails. A cluster without the machine-config-operator has none of these settings. There, an administrator can put a
    pull secret of the same name into the operator's namespace.

    Args:
        cluster: the infra API server.
        delivery: the kind that installs the agent. Only MachineConfig implies a machine-config-operator.
        namespace: the operator's namespace, or "" if it runs outside the cluster.
        reader: how messages refer to the account that reads.

    """
    reading = _Reader(cluster, reader)
    if delivery != MACHINE_CONFIG:
        own_secret = await reading.one(Ref(SECRET, namespace, PULL_SECRET.name)) if namespace else None
        return build_sources(own_secret, remarks=reading.remarks)
    pull_secret = await reading.one(PULL_SECRET)
    mirrors = [obj for kind in MIRROR_KINDS for obj in await reading.all(kind)]
    images = await reading.one(Ref(IMAGE_CONFIG, None, "cluster"))
    name = text_at(images, "spec", "additionalTrustedCA", "name")
    authorities = await reading.one(Ref(CONFIG_MAP, CONFIG_NAMESPACE, name)) if name else None
    proxy_bundle = text_at(await reading.one(Ref(PROXY, None, "cluster")), "spec", "trustedCA", "name")
    bundles = [
        await reading.one(Ref(CONFIG_MAP, CONFIG_NAMESPACE, each))
        for each in sorted({USER_BUNDLE, proxy_bundle} - {""})
    ]
    return build_sources(
        pull_secret,
        mirrors,
        authorities,
        trusted=[text_at(bundle, "data", "ca-bundle.crt") for bundle in bundles],
        registries=map_at(images, "spec", "registrySources"),
        remarks=reading.remarks,
    )


class _Reader:
    """Reads objects and records the failures. HTTP 404 is not a failure."""

    def __init__(self, cluster: Cluster, reader: str) -> None:
        self._cluster = cluster
        self._reader = reader
        self.remarks: list[str] = []

    async def one(self, ref: Ref) -> Obj | None:
        try:
            return await self._cluster.get(ref)
        except ClusterError as error:
            self._note(str(ref), error)
            return None

    async def all(self, kind: Kind) -> list[Obj]:
        try:
            return (await self._cluster.list(kind))[0]
        except ClusterError as error:
            self._note(f"the {kind.kind}s", error)
            return []

    def _note(self, what: str, error: ClusterError) -> None:
        if not (isinstance(error, ApiError) and error.not_found):
            why = (
                f"{self._reader} may not read"
                if isinstance(error, ApiError) and error.status == 403
                else "there was no response for"
            )
            self.remarks.append(f"{why} {what}")

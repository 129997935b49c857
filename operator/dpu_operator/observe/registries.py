"""Reads from the infra cluster how its image registries are asked: pull secret, mirrors and certificate authorities."""

from dpu_operator.kinds import (
    CONFIG_MAP,
    IMAGE_CONFIG,
    MACHINE_CONFIG,
    PROXY,
    SECRET,
    Kind,
    Obj,
)
from dpu_operator.kube.client import Cluster
from dpu_operator.kube.errors import ApiError, ClusterError
from dpu_operator.model.fields import map_at, text_at
from dpu_operator.model.objects import Ref
from dpu_operator.observe.scope import MIRROR_KINDS
from dpu_operator.registry.access.sources import Sources, build_sources

CONFIG_NAMESPACE = "openshift-config"
PULL_SECRET = Ref(SECRET, CONFIG_NAMESPACE, "pull-secret")
"""The cluster's own, which every node pulls with."""
USER_BUNDLE = "user-ca-bundle"
"""Where the installer puts a disconnected site's authorities. The machine-config-operator has every node trust them, and those that
the cluster's proxy names (`getTrustedBundle`)."""


async def registry_sources(
    cluster: Cluster, delivery: Kind = MACHINE_CONFIG, *, reader: str = "the operator"
) -> Sources:
    """The pull secret, the mirror sets and the certificate authorities of infra, read now.

    Not watched: they matter only while something is looked up. What can't be read is done without, and said where a
    lookup fails. The settings are those that the machine-config-operator brings to the nodes: a cluster without it has none.

    Args:
        cluster: infra.
        delivery: see `InfraCluster.delivery`.
        reader: who reads, for these phrases.

    """
    if delivery != MACHINE_CONFIG:
        return Sources()
    reading = _Reading(cluster, reader)
    pull_secret = await reading.one(PULL_SECRET)
    mirrors = [obj for kind in MIRROR_KINDS for obj in await reading.all(kind)]
    images = await reading.one(Ref(IMAGE_CONFIG, None, "cluster"))
    name = text_at(images, "spec", "additionalTrustedCA", "name")
    authorities = await reading.one(Ref(CONFIG_MAP, CONFIG_NAMESPACE, name)) if name else None
    proxys = text_at(await reading.one(Ref(PROXY, None, "cluster")), "spec", "trustedCA", "name")
    bundles = [
        await reading.one(Ref(CONFIG_MAP, CONFIG_NAMESPACE, each)) for each in sorted({USER_BUNDLE, proxys} - {""})
    ]
    return build_sources(
        pull_secret,
        mirrors,
        authorities,
        trusted=[text_at(bundle, "data", "ca-bundle.crt") for bundle in bundles],
        registries=map_at(images, "spec", "registrySources"),
        remarks=reading.remarks,
    )


class _Reading:
    """Reads what is there; notes what could not be read. A type that is not served (HTTP 404) has no objects."""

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
                else "there was no answer about"
            )
            self.remarks.append(f"{why} {what}")

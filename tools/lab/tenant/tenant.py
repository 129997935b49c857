"""Fill a tenant cluster with the objects that the cluster-network-operator and other operators would create.

Any directory of YAML works: the examples next to this module, or the output of `oc adm inspect`. Status is set in a
second write, as controllers do. Objects whose kind the API server does not know are skipped and reported.
"""

import base64
import copy
from collections.abc import Iterable
from dataclasses import dataclass, field
from pathlib import Path

from tools import yamlfiles
from tools.lab.cluster import pki
from tools.lab.cluster.client import ApiError, Client, Object, kind_of, name_of, namespace_of

INTERCONNECT = Path(__file__).with_name("ocp-4.20-interconnect")
CENTRAL = Path(__file__).with_name("ocp-4.13-central")
NAMESPACE = "openshift-ovn-kubernetes"
_FIRST = ("Namespace", "ServiceAccount")
_TEMPLATE_GENERATION = "deprecated.daemonset.template.generation"
_PLACEHOLDER = b"placeholder"

Key = tuple[str, str | None, str]


@dataclass(frozen=True)
class Loaded:
    """The objects that were loaded from a directory, and those that were skipped."""

    folder: Path
    objects: tuple[Key, ...]
    skipped: tuple[Key, ...]


@dataclass
class Tenant:
    """The contents of a tenant cluster."""

    admin: Client
    ca: str
    """The cluster's CA certificate, for the ConfigMaps into which OpenShift injects it."""
    loaded: Loaded | None = None
    ovn_ca: pki.Authority = field(default_factory=lambda: pki.Authority.make("lab openshift-ovn-kubernetes_ovn-ca"))
    ovn_cert: pki.Pair = field(init=False)
    _cluster_id: str = field(init=False, default="")
    _written: dict[Key, tuple[Object, str]] = field(init=False, default_factory=dict)
    """Each loaded object, and its resourceVersion after it was last written."""

    def __post_init__(self) -> None:
        """Issue the certificate that ovn-northd and its clients share."""
        self.ovn_cert = self.ovn_ca.server(("ovn",), ())

    def load(self, folder: Path = INTERCONNECT) -> Loaded:
        """Load a directory's objects, and delete those that only the previously loaded directory had."""
        items = [self._prepared(item) for item in yamlfiles.everything(folder) if "kind" in item]
        self._fresh_certificates(items)
        done: dict[Key, tuple[Object, str]] = {}
        skipped: list[Key] = []
        for item in sorted(self._with_namespaces(items), key=_order):
            if version := self._write(item):
                done[object_key(item)] = item, version
            else:
                skipped.append(object_key(item))
        for kind, namespace, name in self.loaded.objects if self.loaded else ():
            if (kind, namespace, name) not in done and not kind.endswith("/Namespace"):
                self.admin.delete(kind, name, namespace)
        self._written = done
        self.loaded = Loaded(folder, tuple(done), tuple(skipped))
        return self.loaded

    def restore(self) -> None:
        """Undo what a test did to the loaded objects. This runs for every test, so unchanged ones are not written."""
        if self.loaded is None:
            self.load()
            return
        versions = {
            object_key(item): item["metadata"]["resourceVersion"]
            for kind in {kind for kind, _, _ in self._written}
            for item in self.admin.list(kind)
        }
        for key, (item, version) in self._written.items():
            if versions.get(key) != version:
                self._written[key] = item, self._write(item)

    def _write(self, item: Object) -> str:
        """Create or replace an object. Return its resourceVersion, or '' if the server doesn't know the kind."""
        while True:
            try:
                return self._write_once(item)
            except ApiError as error:
                if error.status != 409:  # a controller that a test has started may write the status meanwhile
                    raise

    def _write_once(self, item: Object) -> str:
        item = copy.deepcopy(item)  # `restore` needs the original again
        try:
            self.admin.resource(kind_of(item))
        except ApiError as error:
            if error.status == 404:
                return ""
            raise
        status = item.pop("status", None)
        written = self._upsert(item)
        if status and "observedGeneration" in status:
            status |= {"observedGeneration": written["metadata"].get("generation", status["observedGeneration"])}
        if status and (collisions := written.get("status", {}).get("collisionCount")):
            status["collisionCount"] = collisions  # a controller has raised it, and the API server rejects a decrease
        if status and written.get("status") != status:
            try:
                written = self.admin.replace(written | {"status": status}, "status")
            except ApiError as error:
                if error.status not in {404, 405}:
                    raise
        return str(written["metadata"]["resourceVersion"])

    def _upsert(self, item: Object) -> Object:
        kind = kind_of(item)
        name = name_of(item)
        namespace = namespace_of(item)
        known = self.admin.find(kind, name, namespace)
        if known is None:
            created = self.admin.create(item)
            if item["kind"] == "Node":
                # Admission taints every new node, and no controller in this cluster would remove the taint.
                created = self.admin.patch(kind, name, {"spec": {"taints": None}})
            return created
        if item["kind"] in {"Namespace", "ServiceAccount"}:
            return known
        version = {"resourceVersion": known["metadata"]["resourceVersion"], "uid": known["metadata"]["uid"]}
        wanted = item | {"metadata": item["metadata"] | version}
        if generation := (known["metadata"].get("annotations") or {}).get(_TEMPLATE_GENERATION):
            # Keep this server-managed annotation; without it, a no-op replacement would count as a change.
            wanted["metadata"]["annotations"] = item["metadata"].get("annotations", {}) | {
                _TEMPLATE_GENERATION: generation
            }
        if item["kind"] == "Service":
            wanted["spec"] = {"clusterIP": known["spec"].get("clusterIP")} | item["spec"]
        return self.admin.replace(wanted)

    def _prepared(self, item: Object) -> Object:
        """Strip server-set fields from an object, and adapt anything that would not work in the lab."""
        metadata = {
            name: value
            for name, value in item["metadata"].items()
            if name in {"name", "namespace", "labels", "annotations"} and value
        }
        item = item | {"metadata": metadata}
        if item["kind"] == "Namespace":
            item.pop("spec", None)
            item.pop("status", None)
        if item["kind"] == "ValidatingWebhookConfiguration":
            # The webhook's server does not exist here, so disable it. Otherwise every Node write would fail.
            never = {"matchConditions": [{"name": "no-server-in-a-lab", "expression": "false"}]}
            item["webhooks"] = [webhook | never for webhook in item.get("webhooks") or []]
        if item["kind"] == "ConfigMap" and name_of(item) == "kube-root-ca.crt":
            item["data"] = {"ca.crt": self.ca}
        if item["kind"] == "ClusterVersion":
            # Loading another directory is an upgrade of the same cluster.
            self._cluster_id = self._cluster_id or item["spec"]["clusterID"]
            item["spec"] = item["spec"] | {"clusterID": self._cluster_id}
        if item["kind"] == "ClusterVersion" and item.get("status", {}).get("availableUpdates", ()) is None:
            item["status"] = item["status"] | {"availableUpdates": []}
        return item

    def _fresh_certificates(self, items: Iterable[Object]) -> None:
        """Replace placeholder keys with matching certificates and keys, which stay the same across loads."""
        stale = [each for each in items if each["kind"] == "Secret" and _has_placeholder(each)]
        for each in stale:
            pair = self.ovn_ca if name_of(each).endswith("-ca") else self.ovn_cert
            each["data"] = _data(pair)
        for each in items if stale else ():
            if each["kind"] == "ConfigMap" and name_of(each) == "ovn-ca":
                each["data"] = {"ca-bundle.crt": self.ovn_ca.cert}

    def _with_namespaces(self, items: list[Object]) -> list[Object]:
        named = {name_of(item) for item in items if item["kind"] == "Namespace"}
        missing = {space for item in items if (space := namespace_of(item)) and space not in named}
        made = [{"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}} for name in sorted(missing)]
        return [*made, *items]


def object_key(item: Object) -> Key:
    return kind_of(item), namespace_of(item), name_of(item)


def _order(item: Object) -> tuple[int, str]:
    rank = _FIRST.index(item["kind"]) if item["kind"] in _FIRST else len(_FIRST)
    return rank, name_of(item)


def _has_placeholder(secret: Object) -> bool:
    values = (secret.get("data") or {}).values()
    return any(base64.b64decode(value or "").startswith(_PLACEHOLDER) for value in values)


def _data(pair: pki.Pair) -> dict[str, str]:
    return {
        "tls.crt": base64.b64encode(pair.cert.encode()).decode(),
        "tls.key": base64.b64encode(pair.key.encode()).decode(),
    }

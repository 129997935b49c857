"""Builds the kubeconfigs of the tenant's two accounts, and the Secrets that store them."""

import base64

import yaml

from dpu_operator.model.fields import text_at
from dpu_operator.model.kinds import Obj
from dpu_operator.observe.credentials import KEY
from dpu_shared.kubeconfig import current_context, read_document


def stored_endpoint(stored: Obj) -> Obj:
    """Return the `cluster` entry of the vetted kubeconfig in a Secret, with its values exactly as they are."""
    cluster = current_context(read_document(base64.b64decode(stored["data"][KEY]))).cluster
    keys = ("server", "certificate-authority-data", "tls-server-name", "proxy-url")
    return {key: value for key in keys if (value := text_at(cluster, key))}


def render(cluster: Obj, account: str, token: str) -> str:
    """Return the text of a kubeconfig for an account."""
    document = {
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": [{"name": "tenant", "cluster": cluster}],
        "users": [{"name": account, "user": {"token": token}}],
        "contexts": [{"name": "tenant", "context": {"cluster": "tenant", "user": account}}],
        "current-context": "tenant",
    }
    return yaml.safe_dump(document, sort_keys=False)


def secret(namespace: str, name: str, annotations: Obj) -> Obj:
    """Return the Secret for a kubeconfig. It has no data yet, and can be shown."""
    metadata = {"name": name, "namespace": namespace, "annotations": annotations}
    return {"apiVersion": "v1", "kind": "Secret", "metadata": metadata}


def with_content(empty: Obj, content: str) -> Obj:
    return empty | {"data": {KEY: encode(content)}}


def encode(text: str) -> str:
    return base64.b64encode(text.encode()).decode()

"""Builds write requests, and finds out with a dry run whether an account may send them."""

from tools.lab.cluster.client import ApiError
from tools.lab.tenant.credentials import HOSTS

NODE, ROLE = "v1/Node", "rbac.authorization.k8s.io/v1/ClusterRole"


def denial(client, write):
    """Send a request as a dry run, and return why it was rejected."""
    method, kind, name, namespace, body = write
    path = f"{client.resource(kind).path(namespace, name)}?dryRun=All&fieldValidation=Strict"
    content = {"content_type": "application/merge-patch+json"} if method == "PATCH" else {}
    try:
        client.request(method, path, body, **content)
    except ApiError as error:
        return error.message
    return ""


def node(name=HOSTS[0], spec=None, **metadata):
    return "PATCH", NODE, name, None, {"metadata": metadata, "spec": spec or {}}


def create(api_version, kind, namespace, name="x", **content):
    body = {"apiVersion": api_version, "kind": kind, "metadata": {"name": name}, **content}
    return "POST", f"{api_version}/{kind}", None, namespace, body

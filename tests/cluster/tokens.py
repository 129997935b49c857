"""The tokens in the Secrets of tenant-1."""

import base64
import contextlib
import json

from dpu_operator.kube.kubeconfig.vetting import vet
from tests.cluster import health
from tools.lab.cluster.client import ApiError, Client
from tools.lab.cluster.kubeconfig import Access
from tools.lab.stage import PODS_SECRET, SECRET
from tools.lab.tenant.credentials import OPERATOR, PODS

SPACE = "tenant-1"
ACCOUNTS = {SECRET: OPERATOR, PODS_SECRET: PODS}
BOOTSTRAP = "ovnkube-node-bootstrap"
TEN_MINUTES = 600
"""The shortest lifetime that an API server grants."""


def data(stage, name):
    found = stage.lab.infra.admin.get("v1/Secret", name, SPACE)["data"]
    return {key: base64.b64decode(value).decode() for key, value in found.items()}


def token(stage, name):
    return vet(data(stage, name)["config"]).token


def is_accepted(stage, text):
    tenant = stage.lab.tenant
    with contextlib.closing(Client(Access(tenant.url, tenant.authority.cert, token=text))) as client:
        try:
            client.request("GET", "/api")
        except ApiError:
            return False
    return True


def give_aged_tokens(stage):
    """Store tokens that were issued ten days ago for 20 days, and return them by Secret."""
    tokens = {name: stage.lab.credentials.aged_token(account, days=10, of=20) for name, account in ACCOUNTS.items()}
    tenant = stage.lab.tenant
    for name, text in tokens.items():
        kubeconfig = Access(tenant.url, tenant.authority.cert, token=text).kubeconfig()
        health.put_kubeconfig(stage, f"# {name}\n{kubeconfig}", name=name)
    return tokens


def give_ten_minute_tokens(stage):
    for name, account in ACCOUNTS.items():
        health.put_kubeconfig(stage, stage.lab.credentials.kubeconfig(account, seconds=TEN_MINUTES), name=name)
    return {name: token(stage, name) for name in ACCOUNTS}


def wait_renewed(stage, before, timeout=30):
    stage.wait(lambda: all(token(stage, name) != old for name, old in before.items()), "new tokens", timeout)
    stage.wait(lambda: data(stage, BOOTSTRAP)["token"] == token(stage, PODS_SECRET), "the DPUs' new token")


def dpus_revoked(stage):
    """Make the DPUs' token invalid."""
    kubeconfig = json.loads(stage.lab.credentials.kept_kubeconfig(PODS))
    user = kubeconfig["users"][0]["user"]
    user["token"] = f"{user['token'][:-4]}AAAA"
    health.put_kubeconfig(stage, json.dumps(kubeconfig), name=PODS_SECRET)

"""Tenants with and without node identity, and kubeconfigs from which bootstrap kubeconfigs are derived."""

import base64
import dataclasses

from dpu_operator.model.clusters import Credential, Seen, TenantKey, Visibility
from dpu_operator.model.kinds import SECRET
from dpu_operator.model.objects import Ref
from tests.unit.operator.hostile_kubeconfigs import CLIENT, b64, good, written
from tests.unit.operator.plan.plan_inputs import changed, example_infra, example_tenant, with_object

SECRET_NAME = "tenant-kubeconfig"
CERTIFICATE = {"client-certificate-data": b64(CLIENT.cert), "client-key-data": b64(CLIENT.key)}


def webhook(**fields):
    """Return the relevant parts of the webhook configuration that the network operator creates."""
    return {
        "apiVersion": "admissionregistration.k8s.io/v1",
        "kind": "ValidatingWebhookConfiguration",
        "metadata": {"name": "network-node-identity.openshift.io"},
        "webhooks": [{"name": "node.network-node-identity.openshift.io"}],
    } | fields


def script_lib(switch):
    """Return the part of the tenant's start script that decides whether a bootstrap kubeconfig is passed."""
    text = f"""
    NETWORK_NODE_IDENTITY_ENABLE=
    if [[ "{switch}" == "true" ]]; then
      NETWORK_NODE_IDENTITY_ENABLE="
        --bootstrap-kubeconfig=/var/lib/kubelet/kubeconfig
        --cert-dir=/etc/ovn/ovnkube-node-certs
      "
    fi
    """
    return {"metadata": {"name": "ovnkube-script-lib"}, "data": {"ovnkube-lib.sh": text}}


def with_identity(tenant=None):
    return with_object(tenant or example_tenant(), TenantKey.IDENTITY_WEBHOOK, webhook())


def with_init_container(tenant, name="kubecfg-setup"):
    tenant, daemon_set = changed(tenant, TenantKey.NODE_DAEMON_SET)
    daemon_set["spec"]["template"]["spec"]["initContainers"] = [{"name": name}]
    return tenant


def without_webhook_access(tenant, visibility=Visibility.FORBIDDEN):
    """Return the tenant with an unreadable webhook configuration."""
    return with_object(tenant, TenantKey.IDENTITY_WEBHOOK, Seen(visibility))


def kubeconfig_secret(text, name=SECRET_NAME):
    return {
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": {"name": name, "namespace": "tenant-1", "uid": f"uid-of-{name}"},
        "data": {"config": base64.b64encode(text.encode()).decode()},
    }


def infra_with(text=None, name=SECRET_NAME, **spec):
    """The example's infra cluster with a kubeconfig in the Secret."""
    infra = example_infra(**spec)
    secret = kubeconfig_secret(written(good()) if text is None else text, name)
    return dataclasses.replace(
        infra,
        live={**infra.live, Ref(SECRET, "tenant-1", name): secret},
        node_credential=Credential(seen=Visibility.PRESENT, what="token"),
    )


def decoded(secret):
    return {key: base64.b64decode(value).decode() for key, value in secret["data"].items()}

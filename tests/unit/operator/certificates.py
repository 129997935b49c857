"""Certificate requests, their certificates, and a world whose DPUs use them."""

import dataclasses
import datetime as dt

from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding

from dpu_operator.model.kinds import NODE
from dpu_operator.model.objects import CREDENTIAL_ANNOTATION, Ref
from tests.unit.operator.example_world import NOW, healthy, secret
from tests.unit.operator.hostile_kubeconfigs import good, written
from tests.unit.operator.plan.tenant.identities import kubeconfig_secret, with_identity

SUBJECT = "CN=system:ovn-node:dpu-host-0,O=system:ovn-nodes"
DAY = dt.timedelta(days=1)


def request(subject=SUBJECT, extension=None):
    builder = x509.CertificateSigningRequestBuilder(x509.Name.from_rfc4514_string(subject))
    builder = builder.add_extension(extension, critical=False) if extension else builder
    return _signed(builder)


def issue(requested, until=NOW + DAY):
    key, name = x509.load_pem_x509_csr(requested.encode()).public_key(), x509.Name.from_rfc4514_string(SUBJECT)
    builder = x509.CertificateBuilder(name, name, key, 1)
    return _signed(builder.not_valid_before(until - DAY).not_valid_after(until))


def _signed(builder):
    return builder.sign(ec.generate_private_key(ec.SECP256R1()), hashes.SHA256()).public_bytes(Encoding.PEM).decode()


def world_with(credential):
    """Return a reconciled world with node identity, whose DPUs get this credential."""
    world = healthy()
    world = dataclasses.replace(world, tenant=with_identity(world.tenant))
    world.server.put(kubeconfig_secret(written(good()), world.infra().spec.dpus_secret))
    annotate_secret(world, {CREDENTIAL_ANNOTATION: credential})
    return world


def annotate_secret(world, annotations):
    _annotate(world, secret(world.infra().spec.dpus_secret), annotations)


def annotate_dpu(world, dpu, annotations):
    _annotate(world, Ref(NODE, None, dpu), annotations)


def _annotate(world, ref, annotations):
    world.server.patch_now(ref, {"metadata": {"annotations": annotations}})
    world.converge()

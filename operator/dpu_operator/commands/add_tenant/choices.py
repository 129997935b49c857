"""Combines the options of `add-tenant` with the tenant's earlier choices, which its Secrets record."""

import datetime as dt
from collections.abc import Iterator
from dataclasses import dataclass

from dpu_operator.commands.add_tenant import kubeconfigs
from dpu_operator.commands.add_tenant.options import SetupOptions
from dpu_operator.model.clusters import Credential, InfraCluster, Seen, Visibility
from dpu_operator.model.fields import annotations_of, name_of, text_at
from dpu_operator.model.kinds import SECRET, Obj
from dpu_operator.model.objects import CREDENTIAL_ANNOTATION, GENERATION_ANNOTATION, RENEWAL_ANNOTATION, Ref
from dpu_operator.model.prose import listed
from dpu_operator.model.shell import quoted
from dpu_operator.model.spec import ResourceSpec
from dpu_operator.observe import credentials
from dpu_operator.plan.delivery import pool_state
from dpu_operator.plan.ovnkube import bootstrap_kubeconfig as bootstrap
from dpu_operator.plan.tenant.token_renewal import ACCOUNTS, DISABLED, ENABLED
from dpu_shared import node_certificate
from dpu_shared.errors import UserError

DAYS = 90
DAYS_WITHOUT_RENEWAL = 365


@dataclass(frozen=True, slots=True)
class TokenChoice:
    """How long the token in one Secret lasts, and whether the operator renews it."""

    renewed: bool
    days: int

    @property
    def annotations(self) -> dict[str, str]:
        return {RENEWAL_ANNOTATION: ENABLED if self.renewed else DISABLED}


@dataclass(frozen=True, slots=True)
class DpuChoice:
    """How the DPUs authenticate to the tenant."""

    certificates: bool = False
    withdraws_token: bool = False
    """Whether they have had the token until now."""
    generation: int = 0
    replaces_pods: bool = False
    """Whether the generation is new."""

    @property
    def credential(self) -> str:
        return bootstrap.CERTIFICATE if self.certificates else bootstrap.TOKEN

    @property
    def annotations(self) -> dict[str, str]:
        generation = {GENERATION_ANNOTATION: str(self.generation)} if self.generation else {}
        return {CREDENTIAL_ANNOTATION: self.credential, **generation}


def stored_credential(infra: InfraCluster, name: str) -> Credential:
    secret = infra.live.get(Ref(SECRET, infra.namespace, name))
    seen = Seen(Visibility.PRESENT if secret else Visibility.ABSENT, secret)
    return credentials.read(seen, name=name, namespace=infra.namespace).credential


def stored_endpoint(infra: InfraCluster, name: str) -> Obj | None:
    if not stored_credential(infra, name).usable:
        return None
    return kubeconfigs.stored_endpoint(infra.live[Ref(SECRET, infra.namespace, name)])


def withhold_from_dpus(resource: Obj | None, name: str) -> dict[str, str]:
    """Return the annotations that keep the token in the operator's Secret `name` from the DPUs.

    If the live resource names that Secret for the DPUs too, the operator passes its content on until it has seen the
    changed resource. No order of the two writes prevents that, because they arrive on different watches.
    """
    of_dpus = ResourceSpec.of(resource).dpus_secret
    return {CREDENTIAL_ANNOTATION: bootstrap.CERTIFICATE} if name == of_dpus else {}


def choose_token(options: SetupOptions, infra: InfraCluster, name: str) -> TokenChoice:
    before = text_at(infra.live.get(Ref(SECRET, infra.namespace, name)), "metadata", "annotations", RENEWAL_ANNOTATION)
    renewed = options.renewal == "on" if options.renewal else before != DISABLED
    stored = stored_credential(infra, name)
    days = 0
    # A lifetime that suits renewals is too short without them, and the reverse.
    if stored.account in ACCOUNTS and stored.lifetime and before == (ENABLED if renewed else DISABLED):
        days = round(stored.lifetime / dt.timedelta(days=1))
    return TokenChoice(renewed, options.days or days or (DAYS if renewed else DAYS_WITHOUT_RENEWAL))


def choose_for_dpus(options: SetupOptions, infra: InfraCluster, *, node_identity: bool) -> DpuChoice:
    """Return certificates for a new tenant with node identity, and otherwise what the DPUs have now.

    Raises:
        UserError: the options request certificates, but the tenant signs none.

    """
    if options.dpu_credential == bootstrap.CERTIFICATE and not node_identity:
        raise UserError(
            "The tenant does not use node identity, so it signs no certificates for ovnkube.",
            "Turn node identity on, or leave out --dpu-credential.",
        )
    has_secret = Ref(SECRET, infra.namespace, infra.spec.dpus_secret) in infra.live
    had_certificates = bootstrap.uses_certificates(infra)
    had_token = (has_secret or bool(bootstrap.existing_refs(infra))) and not had_certificates
    if options.dpu_credential:
        certificates = options.dpu_credential == bootstrap.CERTIFICATE
    else:
        certificates = node_identity and not had_token
    # A DPU that was shut out, now or while there were certificates, may still be watching the pods' Secret.
    renames = not certificates and (bool(options.shut_out) or had_certificates)
    return DpuChoice(certificates, certificates and had_token, bootstrap.current_generation(infra) + renames, renames)


def warnings(choice: DpuChoice, infra: InfraCluster, *, node_identity: bool) -> Iterator[str]:
    """Yield how the change could interrupt the hosts' networks."""
    members = pool_state.members(infra.pool.object, infra.nodes)
    outdated = [name_of(node) for node in members if node_certificate.REQUEST not in annotations_of(node)]
    if choice.withdraws_token and outdated:
        yield (
            f"The agent on {listed(outdated)} can't request a certificate, which ovnkube needs if its own has "
            "expired. Upgrade the operator and the agents first."
        )
    if choice.replaces_pods and not node_identity:
        yield (
            "A host starts no new pods until the rollout reaches its DPU, and a tenant's upgrade or a fault can hold "
            "it back: see the condition OvnKubeReady. To replace all pods at once, run "
            f"`kubectl delete pods -n {quoted(infra.namespace)} -l app=ovnkube-node` when it has begun."
        )

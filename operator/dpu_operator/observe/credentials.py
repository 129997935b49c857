"""Reads and vets the kubeconfig in a Secret."""

import base64
import dataclasses
import logging
import re

from dpu_operator.kube.kubeconfig.certificates import token_claims
from dpu_operator.kube.kubeconfig.vetting import Access, vet
from dpu_operator.model.clusters import Credential, Seen, Visibility
from dpu_operator.model.fields import text_at
from dpu_operator.model.kinds import SERVICE_ACCOUNT
from dpu_operator.model.objects import RENEWAL_ANNOTATION, Ref
from dpu_operator.model.shell import quoted
from dpu_shared.errors import InternalError, UserError, hidden_origin

logger = logging.getLogger(__name__)

KEY = "config"
"""The key of the Secret that holds the kubeconfig."""
_SUBJECT = re.compile(r"system:serviceaccount:([a-z0-9-]{1,63}):([a-z0-9.-]{1,253})")


@dataclasses.dataclass(frozen=True, slots=True)
class Reading:
    """The reportable state of a credential, and its access if it was accepted."""

    credential: Credential
    access: Access | None = None


def read(secret: Seen, *, name: str, namespace: str) -> Reading:
    """Vet the kubeconfig in a Secret. The result's messages contain none of its content.

    Args:
        secret: the Secret as observed in the resource's namespace.
        name: the Secret's name, for messages.
        namespace: the resource's namespace, for messages.

    """
    create = f"`kubectl create secret generic {quoted(name)} -n {quoted(namespace)} --from-file={KEY}=FILE`"
    if secret.visibility is Visibility.ABSENT:
        return _unusable(
            Visibility.ABSENT,
            f"There is no Secret {name} in namespace {namespace}, which the resource is in.",
            f"Create it with the tenant's kubeconfig: {create}.",
        )
    if secret.object is None:
        return Reading(Credential(seen=secret.visibility))
    data = secret.object.get("data") or {}
    encoded = data.get(KEY)
    if not encoded:
        others = f", only {', '.join(f'`{key}`' for key in sorted(data)[:3])}" if data else ""
        return _unusable(
            Visibility.PRESENT,
            f"The kubeconfig in Secret {name} is empty."
            if KEY in data
            else f"Secret {name} has no key `{KEY}`{others}.",
            f"Delete it, and create it with the tenant's kubeconfig: {create}.",
        )
    try:
        access = vet(base64.b64decode(encoded, validate=True))
    except InternalError as error:
        logger.error("Secret %s/%s: %s\n%s", namespace, name, error, "\n".join(hidden_origin(error)))  # noqa: TRY400
        return _unusable(Visibility.PRESENT, f"Secret {name} could not be checked: {error.message}", error.hint)
    except UserError as error:
        return _unusable(
            Visibility.PRESENT, f"The kubeconfig in Secret {name} is rejected: {error.message}", error.hint
        )
    except ValueError:
        return _unusable(
            Visibility.PRESENT,
            f"Secret {name} does not contain valid base64.",
            "Create it again with `kubectl create secret`.",
        )
    credential = Credential(
        seen=Visibility.PRESENT,
        issued=access.issued,
        expires=access.expires,
        what=access.what,
        account=account_of(access),
        renewal=text_at(secret.object, "metadata", "annotations", RENEWAL_ANNOTATION),
    )
    return Reading(credential, access)


def account_of(access: Access) -> Ref | None:
    """Return the token's ServiceAccount, unless the token is also bound to another object. It is not verified."""
    claims = token_claims(access.token)
    try:
        found = _SUBJECT.fullmatch(claims["sub"])
        bound = claims["kubernetes.io"].keys() - {"namespace", "serviceaccount", "warnafter"}
    except (TypeError, KeyError, AttributeError):
        return None
    return Ref(SERVICE_ACCOUNT, found[1], found[2]) if found and not bound else None


def _unusable(visibility: Visibility, problem: str, hint: str) -> Reading:
    return Reading(Credential(seen=visibility, problem=problem, hint=hint))

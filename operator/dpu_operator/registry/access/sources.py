"""Builds a cluster's registry settings from plain objects: credentials, mirrors and certificate authorities."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field

from dpu_operator.model.kinds import Obj
from dpu_operator.registry.access.logins import Logins, parse_logins
from dpu_operator.registry.access.mirrors import Mirrors, build_mirrors


@dataclass(frozen=True, slots=True)
class RegistrySettings:
    """The settings for reaching registries.

    `authorities` are PEM bundles by `host[:port]` and `trusted` is a bundle for all hosts; both add to the system's
    trust store. `remarks` describe cluster objects that could not be read, for the message of a failed lookup.
    """

    logins: Logins = field(default_factory=Logins)
    mirrors: Mirrors = field(default_factory=Mirrors)
    authorities: Mapping[str, str] = field(default_factory=dict)
    trusted: str = ""
    remarks: tuple[str, ...] = ()


def build_sources(
    pull_secret: Obj | None = None,
    mirror_sets: Iterable[Obj] = (),
    authorities: Obj | None = None,
    *,
    trusted: Iterable[str] = (),
    registries: Obj | None = None,
    remarks: Iterable[str] = (),
) -> RegistrySettings:
    """Build the registry settings of a cluster.

    Args:
        pull_secret: Secret openshift-config/pull-secret.
        mirror_sets: its ImageDigestMirrorSets, ImageTagMirrorSets and ImageContentSourcePolicies.
        authorities: the ConfigMap named by `spec.additionalTrustedCA` of image.config.openshift.io/cluster. It has
            a PEM bundle for each host, with two dots in place of the colon before a port.
        trusted: PEM bundles that every node trusts.
        registries: `spec.registrySources` of image.config.openshift.io/cluster.
        remarks: phrases that describe which of these objects could not be read.

    """
    logins = parse_logins(pull_secret)
    data = (authorities or {}).get("data")
    by_host = {
        str(host).replace("..", ":").lower(): pem
        for host, pem in (data if isinstance(data, dict) else {}).items()
        if isinstance(pem, str)
    }
    problems = (*remarks, logins.problem) if logins.problem else tuple(remarks)
    mirrors = build_mirrors(
        mirror_sets,
        blocked=_strings(registries, "blockedRegistries"),
        insecure=_strings(registries, "insecureRegistries"),
        allowed=_strings(registries, "allowedRegistries"),
    )
    return RegistrySettings(logins, mirrors, by_host, "\n".join(filter(None, trusted)), tuple(problems))


def _strings(settings: Obj | None, name: str) -> list[str]:
    listed = (settings or {}).get(name)
    return [each for each in listed if isinstance(each, str) and each] if isinstance(listed, list) else []

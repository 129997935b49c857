"""Combines `spec.hosts` of a tenant's OVNKubeConfigs, which share one consent and one pool of hosts."""

import itertools
from collections.abc import Iterable, Mapping

from dpu_operator.hosts.plan.names import POOL_REF
from dpu_operator.model.fields import full_name
from dpu_operator.model.hosts_settings import HostsSettings
from dpu_operator.model.kinds import Obj
from dpu_operator.model.prose import listed
from dpu_operator.model.spec import ResourceSpec
from dpu_operator.plan.cluster_identity import recorded_id
from dpu_shared.errors import UserError


class SharedConsent:
    """What the resources need together, whatever their order. A conflict between them raises a UserError."""

    def __init__(self, configs: Iterable[Obj]) -> None:
        self._configs = _by_name(configs)
        _require_one_tenant(self._configs)
        # A resource without spec.hosts moves no host, so its defaults must not conflict with another's settings.
        movers = {name: each for name, each in self._configs.items() if ResourceSpec.of(each).has_hosts}
        self._settings = {name: _read_settings(each) for name, each in (movers or self._configs).items()}
        _require_separate_hosts(self._settings)

    @property
    def resources(self) -> list[str]:
        return list(self._configs)

    def max_unavailable(self) -> int:
        limits = {name: each.max_unavailable for name, each in self._settings.items()}
        if pair := _find_difference(limits):
            one, other = pair
            raise UserError(
                f"spec.hosts.maxUnavailable is {limits[one]} in {one} and {limits[other]} in {other}, but their hosts "
                f"share {POOL_REF}.",
                "Set the same number in both, or add --only permissions to leave the pool out.",
            )
        return next(iter(limits.values()))

    def verification(self) -> HostsSettings:
        """Return settings whose permissions for verification are enough for every resource."""
        labels = {name: each.verification_labels for name, each in self._settings.items() if each.verify}
        if pair := _find_difference(labels):
            raise UserError(
                f"{' and '.join(pair)} have different spec.hosts.verificationLabels, but a consent allows one set.",
                "Set the same labels in both.",
            )
        return HostsSettings(verify=bool(labels), verification_labels=next(iter(labels.values()), {}))

    def named_hosts(self) -> frozenset[str]:
        """Return the hosts of each resource that changes Nodes. The limit also applies to its drains and taints."""
        hosts: frozenset[str] = frozenset()
        for name, config in self._configs.items():
            maintenance = ResourceSpec.of(config).maintenance
            if not (name in self._settings or maintenance.drain_hosts or maintenance.taint_hosts):
                continue
            settings = _read_settings(config)
            if settings.selector or not settings.named:
                raise UserError(
                    f"--named-hosts needs the name of every host of {name}.",
                    "List them in spec.hosts.names, and use no selector.",
                )
            hosts |= settings.named
        return hosts


def _by_name(configs: Iterable[Obj]) -> dict[str, Obj]:
    found: dict[str, Obj] = {}
    for config in sorted(configs, key=full_name):
        name = full_name(config)
        first = found.setdefault(name, config)
        if first["spec"] != config["spec"]:
            raise UserError(
                f"OVNKubeConfig {name} is given twice, with different specs.",
                "Give only its current version. If these are two resources, set metadata.namespace in each.",
            )
    return found


def _read_settings(config: Obj) -> HostsSettings:
    spec = ResourceSpec.of(config)
    settings = spec.hosts if spec.has_hosts else HostsSettings()
    if settings.problem:
        raise UserError(f"OVNKubeConfig {full_name(config)}: {settings.problem}", "")
    return settings


def _require_one_tenant(configs: Mapping[str, Obj]) -> None:
    """Only resources that were exported from a cluster have the status that shows their tenant."""
    tenants = {name: recorded_id(each) for name, each in configs.items() if recorded_id(each)}
    if pair := _find_difference(tenants):
        raise UserError(
            f"{' and '.join(pair)} belong to different tenants, according to their status.tenantID.",
            "Give only the OVNKubeConfigs of one tenant.",
        )


def _require_separate_hosts(settings: Mapping[str, HostsSettings]) -> None:
    for one, other in itertools.combinations(settings, 2):
        in_both = settings[one].named & settings[other].named
        both_take_back = settings[one].take_back & settings[other].take_back
        if contested := sorted(in_both - both_take_back):
            raise UserError(
                f"Both {one} and {other} list {listed(contested)} in spec.hosts.",
                "List each host only in the resource whose pool has its DPU.",
            )


def _find_difference(values: Mapping[str, object]) -> tuple[str, str] | None:
    """Return two keys whose values differ, or None if all are equal."""
    return next(((one, other) for one, other in itertools.pairwise(values) if values[one] != values[other]), None)

"""The features that one tenant uses, with their verdicts."""

from dataclasses import dataclass

from dpu_operator.model.planned import Problem
from dpu_operator.model.reasons import Reason
from dpu_operator.plan.features.table import FEATURES, Feature, Support, Verdict
from dpu_operator.plan.features.usage import Facts
from dpu_operator.plan.tenant.topology import Minor


@dataclass(frozen=True, slots=True)
class Used:
    """A feature that the tenant uses. `evidence` names the objects or the setting that show it."""

    feature: Feature
    support: Support
    evidence: str

    @property
    def breaks(self) -> bool:
        return self.support.verdict is Verdict.BREAKS

    @property
    def needs_attention(self) -> bool:
        return self.support.verdict in (Verdict.LIMITED, Verdict.BREAKS)

    @property
    def message(self) -> str:
        return f"{self.feature.title} ({self.evidence}) {self.support.verdict}. {self.support.text}"


@dataclass(frozen=True, slots=True)
class Features:
    """The features in use, those that break hosts first, and the features whose objects could not be read."""

    used: tuple[Used, ...] = ()
    unchecked: tuple[Feature, ...] = ()

    @property
    def hold(self) -> Problem | None:
        """Why no running ovnkube may be restarted, or None."""
        cause = next((each for each in self.used if each.support.fails_at_start), None)
        if cause is None:
            return None
        what = f"{cause.feature.title} ({cause.evidence}) would keep a restarted ovnkube from working"
        return Problem(Reason.FEATURE_BREAKS_HOSTS, f"The change is held back. {what}.", "See TenantObjectsSynced.")

    @property
    def unchecked_message(self) -> str:
        if not self.unchecked:
            return ""
        return (
            f"These features could not be checked: {', '.join(each.name for each in self.unchecked)}. Apply the "
            "output of `dpu-operator tenant-rbac` again, so that the kubeconfig may list their objects."
        )


def evaluate(facts: Facts, minor: Minor | None) -> Features:
    """Return the tenant's features with their verdicts in a release, or none if the release is unknown."""
    used = []
    unchecked = []
    for feature in FEATURES:
        if minor is None or feature.detect is None or (support := feature.at(minor)) is None:
            continue
        evidence = feature.detect(facts)
        if evidence is None:
            unchecked.append(feature)
        elif evidence:
            used.append(Used(feature, support, evidence))
    return Features(tuple(sorted(used, key=lambda each: not each.breaks)), tuple(unchecked))

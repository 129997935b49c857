"""Checks the rendered settings against the arguments and keys that each ovnkube release supports."""

import pytest

from dpu_operator.plan.ovnkube.flags import FLAG_RULES
from dpu_operator.plan.tenant.ovnkube_conf import fits, parse, values
from tests.ovn.ovnkube_options import FLAGS, KEYS
from tests.unit.operator.plan.ovnkube import release_tenants
from tests.unit.operator.plan.ovnkube.ovnkube_model import BUILDS_BY_RELEASE
from tests.unit.operator.plan.plan_inputs import example_infra, planned

GOOD = {
    "int": ("-1", "0", "7"),
    "uint": ("0", "7"),
    "time": ("7",),
    "bool": ("true", "No", "1"),
    "": ("", "maybe", "-1"),
}
BAD = {
    "int": ("", "7s", "maybe"),
    "uint": ("", "-1", "+1", "maybe"),
    "time": ("7s",),
    "bool": ("", "2", "maybe"),
    "": (),
}
WARNED_OPTIONS = {"enable-interconnect"} | {
    f"v{family}-transit-{name}" for family in (4, 6) for name in ("subnet", "switch-subnet")
}
"""Keys that are also written for releases that lack them. ovnkube logs a warning and starts."""


@pytest.mark.parametrize("name", sorted(KEYS.keys() - {"gateway.mode"}))
def test_value_is_rejected_iff_ovnkube_cannot_parse_it(name):
    section, _, key = name.partition(".")
    takes = KEYS[name].takes
    assert [value for value in GOOD[takes] if not fits(section, key, value)] == []
    assert [value for value in BAD[takes] if fits(section, key, value)] == []


def test_every_mapped_flag_and_key_exists():
    assert FLAG_RULES.keys() - FLAGS.keys() == set()
    keys = {f"{section}.{key}" for rule in FLAG_RULES.values() for section, key in rule.keys}
    assert keys - KEYS.keys() == set()


@pytest.mark.parametrize(
    ("minor", "build"), [(minor, build) for minor, builds in BUILDS_BY_RELEASE.items() for build in builds]
)
def test_each_release_supports_the_keys_added_for_it(minor, build):
    tenant = release_tenants.tenant_at_release(minor)
    plan = planned(tenant, example_infra(ovnKubeImage="image"))
    rendered = values(parse(plan.one("ConfigMap", "ovnkube-config-dpu")["data"]["ovnkube.conf"]))
    own = values(parse(release_tenants.CONFS[minor]))
    known = {name for name, key in KEYS.items() if build in key.releases}
    added = {f"{section}.{key}" for section, key in rendered.keys() - own.keys() if key not in WARNED_OPTIONS}
    assert added - known == set()

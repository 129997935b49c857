"""The host configuration serializes to stable JSON, and an invalid one is rejected with a message and a hint."""

import json

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dpu_shared.errors import UserError
from dpu_shared.host_config import HostConfig, Mode, Offload
from dpu_shared.steps import Disruption

CONFIGS = st.builds(
    HostConfig,
    bridge=st.from_regex(r"[a-zA-Z0-9][a-zA-Z0-9._-]{0,14}", fullmatch=True),
    hardware_offload=st.sampled_from(Offload),
    max_disruption=st.sampled_from(Disruption),
    mode=st.sampled_from(Mode),
)


@given(CONFIGS)
def test_configuration_round_trips(config):
    assert HostConfig.from_json(config.to_json()) == config


@given(CONFIGS, CONFIGS)
def test_hashes_are_equal_only_for_equal_configurations(one, two):
    assert (one.config_hash() == two.config_hash()) is (one == two)
    assert (one.to_json() == two.to_json()) is (one == two)


def test_serialized_bytes_are_stable():
    assert HostConfig().to_json() == (
        '{\n  "bridge": "br-ex",\n  "hardwareOffload": "Enabled",\n  "maxDisruption": "None",\n'
        '  "mode": "Enforce",\n  "schemaVersion": 1\n}\n'
    )
    assert HostConfig().config_hash() == "073f1b4ea69eead2"


def test_all_spec_fields_are_optional():
    assert HostConfig.from_spec({}) == HostConfig()
    assert HostConfig.from_spec({"mode": "ReportOnly"}).mode is Mode.REPORT_ONLY


GOOD = json.loads(HostConfig().to_json())
BAD = {
    "not valid JSON": ("{", "is not valid JSON: in line 1, "),
    "not an object": ("[]", "is not a JSON object."),
    "no version": ({**GOOD, "schemaVersion": None}, "has schema version None"),
    "a newer version": ({**GOOD, "schemaVersion": 2}, "has schema version 2, but this program supports 1."),
    "a version that is true": ({**GOOD, "schemaVersion": True}, "has schema version True"),
    "a missing field": ({k: v for k, v in GOOD.items() if k != "mode"}, "is missing mode."),
    "an unknown field": ({**GOOD, "brigde": "x"}, "has the unknown field brigde."),
    "a long bridge": ({**GOOD, "bridge": "b" * 16}, "at most 15 characters"),
    "a bridge with a slash": ({**GOOD, "bridge": "a/b"}, "expected an interface name"),
    "a bridge that is a number": ({**GOOD, "bridge": 1}, "expected an interface name"),
    "another mode": ({**GOOD, "mode": "DryRun"}, "one of Enforce, ReportOnly."),
    "a boolean": ({**GOOD, "hardwareOffload": True}, "one of Enabled, Disabled."),
    "a list": ({**GOOD, "maxDisruption": ["Reboot"]}, "one of None, OVSRestart, LinkFlap, Reboot."),
    "null": ({**GOOD, "maxDisruption": None}, "one of None, OVSRestart, LinkFlap, Reboot."),
}


@pytest.mark.parametrize("case", BAD)
def test_invalid_file_is_rejected(case):
    content, expected = BAD[case]
    with pytest.raises(UserError) as caught:
        HostConfig.from_json(content if isinstance(content, str) else json.dumps(content))
    assert expected in caught.value.message
    assert caught.value.hint.endswith(".")


def test_error_names_the_spec():
    with pytest.raises(UserError, match=r"spec\.hostConfig has an invalid mode"):
        HostConfig.from_spec({"mode": "x"})

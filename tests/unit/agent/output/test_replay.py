"""An observation survives a round trip through JSON unchanged, and an invalid document is rejected."""

import dataclasses
import json
from pathlib import Path
from typing import get_args, get_origin, get_type_hints

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dpu_agent.model import observation as kinds
from dpu_agent.model.observation import (
    Bridge,
    Configuration,
    EswitchMode,
    Flavour,
    Interface,
    Netdev,
    Observation,
    Ovs,
    OvsPort,
    PciFunction,
    Platform,
    Port,
    Rules,
    Unseen,
)
from dpu_agent.model.steps import AddPort
from dpu_agent.output.replay import from_json, to_json
from dpu_agent.plan.compose import plan
from dpu_shared.errors import UserError
from dpu_shared.host_config import HostConfig, Mode
from dpu_shared.steps import Disruption

FULL = Observation(
    boot_id="b",
    platform=Platform("aarch64", "BlueField-2 DPU", acpi_bluefield=True, root_port_vendor="15b3"),
    functions=(
        PciFunction(
            "0000:03:00.0",
            "a2d6",
            "mlx5_core",
            EswitchMode.SWITCHDEV,
            (
                Port(262143, Flavour.PHYSICAL, "p0", number=0),
                Port(
                    196608, Flavour.PCI_PF, "c1pf0hpf", controller=1, external=True, pf=0, hw_addr="02:00:00:00:00:01"
                ),
            ),
        ),
    ),
    netdevs=(Netdev("p0", 3, up=True, carries_host=True), Netdev("c1pf0hpf", 9, unmanaged=True)),
    ovs=Ovs(
        (Bridge("br-ex", "system", (OvsPort("p0", (Interface("p0", ofport=-1, error="No such device"),)),)),), "true"
    ),
    rules=Rules.EDITED,
    configuration=Configuration(
        HostConfig(max_disruption=Disruption.OVS_RESTART, mode=Mode.REPORT_ONLY), last_good=HostConfig(bridge="br1")
    ),
    other_managers=("NVIDIA DPF's agent (/opt/dpf/dpuagent)",),
    unseen=(Unseen("udev", 'It said "no"\n\U0001f600 ü \x00.', "Wait."),),
)


def any_of(kind):
    """Return a strategy that draws every field, including those with defaults, and at most two items per tuple."""

    def drawn(hint):
        if get_origin(hint) is not tuple:
            return st.from_type(hint)
        return st.lists(st.from_type(get_args(hint)[0]), max_size=2).map(tuple)

    return st.builds(kind, **{name: drawn(hint) for name, hint in get_type_hints(kind).items()})


for each in vars(kinds).values():
    if dataclasses.is_dataclass(each):
        st.register_type_strategy(each, any_of)


def document(**world):
    data = json.loads(to_json(FULL))
    data["world"].update(world)
    return json.dumps(data)


def refused(text):
    with pytest.raises(UserError) as caught:
        from_json(text)
    return caught.value


# Deferred, because Hypothesis may need seconds to index Unicode for this strategy.
@pytest.mark.exhaustive
@given(st.deferred(lambda: st.from_type(Observation)))
def test_every_observation_round_trips(world):
    text = to_json(world)
    assert from_json(text) == world
    assert to_json(from_json(text)) == text


def test_round_trip_preserves_types():
    assert from_json(to_json(FULL)) == FULL
    assert type(from_json(to_json(FULL)).functions[0].mode) is EswitchMode


def test_document_is_human_readable():
    text = to_json(FULL)
    assert text.endswith("\n}\n")
    assert json.loads(text)["schemaVersion"] == 1
    assert list(json.loads(text)["world"])[:3] == ["boot_id", "platform", "functions"]
    assert json.loads(text)["world"]["functions"][0]["ports"][1]["flavour"] == "pcipf"


@pytest.mark.parametrize("version", [0, 2, "1", None, True, 1.5])
def test_other_schema_version_is_rejected(version):
    data = json.loads(to_json(FULL))
    data["schemaVersion"] = version
    error = refused(json.dumps(data))
    assert f"schema version {version!r}, but this program supports 1" in error.message
    assert error.hint == "Use the release of the agent that wrote it."


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("", "is empty"),
        ("{", "is not valid JSON: in line 1, expecting property name"),
        ("nonsense", "is not valid JSON: in line 1, expecting value"),
        ("[" * 100_000, "is not valid JSON: it is nested too deeply"),
        (to_json(FULL).replace("\n", "\n[  12.3] mlx5_core: module\n", 3), "is not valid JSON: in line 2,"),
    ],
    ids=["nothing", "half a document", "another text", "brackets", "a kernel's message between the lines"],
)
def test_invalid_json_is_rejected_with_line_number(text, expected):
    assert expected in refused(text).message


@pytest.mark.parametrize(
    "text",
    [
        "\ufeff" + to_json(FULL),
        to_json(FULL).replace("\n", "\r\n"),
        f"[root@dpu ~]# dpu-agent observe -o json\n{to_json(FULL)}[root@dpu ~]# ",
    ],
    ids=["a byte-order mark", "line ends of Windows", "a console's prompt"],
)
def test_an_observation_is_read_however_it_was_saved(text):
    assert from_json(text) == FULL


@pytest.mark.parametrize("text", ["[]", "3", '"world"', "{}", '{"schemaVersion": 1}', '{"world": {}, "a": 1}'])
def test_other_documents_are_rejected(text):
    assert "is not a JSON object with the keys" in refused(text).message


def test_missing_field_is_named():
    data = json.loads(to_json(FULL))
    del data["world"]["functions"][0]["ports"][0]["netdev"]
    assert "world.functions[0].ports[0].netdev is missing." in refused(json.dumps(data)).message


def test_unknown_field_is_named():
    assert "world.mood is an unknown field." in refused(document(mood=1)).message


def test_name_that_is_not_utf8_is_read():
    assert from_json(document(other_managers=["eth\udc80"])).other_managers == ("eth?",)


def test_duplicate_key_is_rejected():
    text = to_json(FULL).replace('"boot_id": "b",', '"boot_id": "b", "boot_id": "c",')
    assert refused(text).message == 'The observation has the duplicate key "boot_id".'


@pytest.mark.parametrize(
    ("field", "value", "message"),
    [
        ("boot_id", 3, "world.boot_id should be a valid string."),
        ("boot_id", None, "world.boot_id should be a valid string."),
        ("rules", "tidy", "world.rules should be 'absent', 'edited', 'present' or 'unknown'."),
        ("rules", [], "world.rules should be"),
        ("rules", None, "world.rules should be"),
        ("netdevs", {}, "world.netdevs should be a valid array."),
        ("netdevs", [3], "world.netdevs[0] should be an object."),
        ("ovs", [], "world.ovs should be an object."),
        ("other_managers", ["a", 1], "world.other_managers[1] should be a valid string."),
    ],
)
def test_wrong_type_is_rejected_with_its_path(field, value, message):
    assert message in refused(document(**{field: value})).message


@pytest.mark.parametrize(("name", "value"), [("ifindex", True), ("ifindex", 1.0), ("ifindex", "1"), ("up", 1)])
def test_booleans_and_integers_are_distinct(name, value):
    data = json.loads(to_json(FULL))
    data["world"]["netdevs"][0][name] = value
    assert f"world.netdevs[0].{name} should be" in refused(json.dumps(data)).message


def test_null_is_accepted_only_for_optional_fields():
    data = json.loads(document(ovs=None))
    data["world"]["configuration"]["current"] = None
    found = from_json(json.dumps(data))
    assert found.ovs is None
    assert found.configuration.current is None


def test_first_release_observation_gets_defaults():
    """An observation saved for support must stay readable. The file was written by commit 4cea441."""
    text = (Path(__file__).parent / "observation-1.json").read_text()
    found = from_json(text)
    assert [each.name for each in found.netdevs if each.upper or each.lent] == []
    assert found.ovs is not None
    assert {bridge.uplink for bridge in found.ovs.bridges} == {None}
    assert plan(found).steps == ()
    assert plan(found).problems == ()


def test_observation_with_the_auxiliary_layout_replays():
    """Release 0.2.0 wrote the file on the virtual card, and reported `UplinkAbsent` for it."""
    found = from_json((Path(__file__).parent / "observation-auxiliary.json").read_text())
    assert Flavour.PHYSICAL not in {port.flavour for function in found.functions for port in function.ports}
    assert plan(found).problems == ()
    assert plan(found).steps[-1].action == AddPort("br-ex", "c1pf0hpf")


def test_host_drained_is_written_only_if_true():
    """This keeps documents unchanged for existing consumers."""
    drained = dataclasses.replace(FULL, host_drained=True)
    assert "host_drained" not in to_json(FULL)
    assert '"host_drained": true' in to_json(drained)
    assert from_json(to_json(drained)) == drained


@pytest.mark.parametrize("address", ["03:00.0", "pci/0000:03:00.0", "0000:03:00.0"])
@pytest.mark.parametrize("mac", ["02-00-00-00-00-01", "0200.0000.0001", "02:00:00:00:00:01"])
def test_manually_typed_addresses_are_normalized(address, mac):
    text = to_json(FULL).replace("0000:03:00.0", address).replace("02:00:00:00:00:01", mac.upper())
    assert from_json(text) == FULL

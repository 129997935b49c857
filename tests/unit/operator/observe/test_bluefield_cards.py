"""Which of a host's cards identify its DPU."""

import pytest

from dpu_operator.observe.bluefield_cards import card_macs, card_state


@pytest.mark.parametrize(
    ("vendor", "device", "counts"),
    [("15b3", "a2d6", True), ("15b3", "a2dc", True), ("15b3", "101d", False), ("8086", "a2d6", False)],
)
def test_only_bluefield_2_and_3_count(vendor, device, counts):
    function = {"vendor": vendor, "deviceID": device, "mac": "02:00:00:00:00:AA"}
    state = card_state({"metadata": {"name": "host"}, "status": {"interfaces": [function]}})
    assert card_macs([state]) == ({"host": {"02:00:00:00:00:aa"}} if counts else {})

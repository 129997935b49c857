"""Which of a host's cards tell in which host a DPU sits."""

import pytest

from dpu_operator.observe.bluefield_cards import card_macs, card_state


@pytest.mark.parametrize(
    ("vendor", "device", "counts"),
    [("15b3", "a2d6", True), ("15b3", "a2dc", True), ("15b3", "101d", False), ("8086", "a2d6", False)],
)
def test_the_functions_of_a_bluefield_2_or_3_count_and_no_others(vendor, device, counts):
    function = {"vendor": vendor, "deviceID": device, "mac": "02:00:00:00:00:AA"}
    state = card_state({"metadata": {"name": "host"}, "status": {"interfaces": [function]}})
    assert card_macs([state]) == ({"host": {"02:00:00:00:00:aa"}} if counts else {})

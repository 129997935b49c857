"""The PCI IDs are defined once."""

import re

from dpu_shared.pci_ids import KNOWN_BLUEFIELDS, MELLANOX
from tools.programs.directories import REPOSITORY


def test_no_other_module_or_script_has_a_device_id():
    folders = ("agent/dpu_agent", "operator/dpu_operator", "shared/dpu_shared")
    paths = [path for folder in folders for path in (REPOSITORY / folder).rglob("*") if path.suffix in (".py", ".sh")]
    literal = re.compile(f'(0x|")({"|".join(KNOWN_BLUEFIELDS)})')
    assert [path.name for path in paths if literal.search(path.read_text())] == ["pci_ids.py"]


def test_udev_rules_have_the_same_vendor():
    rules = (REPOSITORY / "agent/dpu_agent/rules/82-dpu-network-operator.rules").read_text()
    assert re.findall(r'\{vendor\}=="0x(\w+)"', rules) == [MELLANOX]

"""The PCI IDs of BlueField cards, in four lower-case hex digits.

The devices are the physical network functions (Linux, mlx5_core_pci_table). Virtual functions have other IDs.
"""

MELLANOX = "15b3"
"""The vendor."""

BLUEFIELD_1 = "a2d2"
BLUEFIELD_2 = "a2d6"
BLUEFIELD_3 = "a2dc"
BLUEFIELD_4 = "a2df"

KNOWN_BLUEFIELDS = (BLUEFIELD_1, BLUEFIELD_2, BLUEFIELD_3, BLUEFIELD_4)
"""The cards whose functions the agent recognizes."""
SUPPORTED_BLUEFIELDS = (BLUEFIELD_2, BLUEFIELD_3)
"""The cards that the operator uses in a host. The hosts' MachineConfig lists them, so a change reboots every host."""

"""A virtual BlueField-2 DPU, for testing the agent without hardware.

It is a QEMU guest with a real kernel, systemd, udev and Open vSwitch, and a kernel module (`module/`) that simulates
the card. `image` builds the guest and `qemu` runs it. `dpu.py` drives the agent inside it, and `member.py` joins it to
the lab's infra cluster as a node.
"""

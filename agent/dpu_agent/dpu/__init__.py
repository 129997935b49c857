"""The only package that touches the machine: devlink, OVSDB, udev, sysfs, network links and systemd.

Each part implements a protocol from `machine.py`, and `real` assembles them. Every call has a timeout and reports
failure as a `MachineError` with a message and a hint. Decisions belong in `plan`, not here.
"""

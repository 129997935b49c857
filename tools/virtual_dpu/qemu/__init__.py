"""Runs the virtual DPU in QEMU.

`vm.py` has `DpuVm`, the interface that tests use. `machine.py` builds QEMU's command line, `qmp.py` controls QEMU,
`guestagent.py` runs commands in the guest, and `terminal.py` attaches to its serial console.
"""

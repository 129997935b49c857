"""Builds what the virtual DPU boots from.

`kernel.py` and `guestkernel.py` prepare the kernel, `rootfs.py` the root disk, and `payload.py` a second disk with the
card's module and the agent. `build.py` boots the result once and saves a snapshot, which every start restores. Each
artifact is cached by a hash of its inputs, so a change to the agent rebuilds only the last steps.
"""

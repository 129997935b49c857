"""The packages needed to build the virtual DPU."""

from tools.programs import debs, workstation

PROGRAMS = {
    "qemu-system-x86_64": "qemu-system-x86",
    "qemu-img": "qemu-utils",
    "mmdebstrap": "mmdebstrap",
    "busybox": "busybox-static",
    "depmod": "kmod",
    "gcc": "gcc",
    "make": "make",
    "mke2fs": "e2fsprogs",
    "zstd": "zstd",
    "/usr/include/stdio.h": "libc6-dev",
    "/usr/lib/*/libelf.so.1": "libelf1",
}


def require() -> None:
    """Make sure that this system can build the virtual DPU."""
    debs.sources()  # first, because no package helps on a system without a Debian mirror
    workstation.require(PROGRAMS)

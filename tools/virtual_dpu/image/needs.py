"""The packages needed to build the virtual DPU. Installing them is the build's only change to the system."""

from tools.programs import debs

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


def install() -> None:
    """Install any missing packages with apt."""
    debs.installed(PROGRAMS)

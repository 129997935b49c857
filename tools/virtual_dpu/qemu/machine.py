"""QEMU's command line, which is the same for booting, saving and restoring."""

import os
from dataclasses import dataclass
from pathlib import Path

PRODUCT = "BlueField-2 DPU 25GbE Dual-Port SFP56"
MANAGEMENT_MAC = "52:54:00:00:00:01"
CONSOLE = "console.log"
"""The log of the guest's serial console across all starts, in the machine's directory."""
SERIAL = "serial.sock"
"""The serial console's socket."""

_SSDT = b"\x08VBF_\x0dMLNXBF22\x00"
"""AML for Name (VBF_, "MLNXBF22"). NVIDIA's tools identify the BlueField model by this string in the SSDT."""


@dataclass(frozen=True)
class Machine:
    """A machine's boot files, and the directory for its sockets and logs."""

    folder: Path
    vmlinux: Path
    initrd: Path
    root: Path
    payload: Path
    root_format: str = "raw"
    keep_root: bool = False
    incoming: Path | None = None
    count_instructions: bool = False
    """Whether the guest's clock advances by a nanosecond for each instruction, whatever this machine's load."""
    options: tuple[str, ...] = ()
    """More options of QEMU. They come last, so `-m` and `-append` replace the usual ones."""

    @property
    def console(self) -> Path:
        return self.folder / CONSOLE

    @property
    def serial(self) -> Path:
        return self.folder / SERIAL

    @property
    def guest_agent(self) -> Path:
        """The socket of qemu-guest-agent."""
        return self.folder / "qga.sock"

    @property
    def qmp(self) -> Path:
        """QEMU's control socket."""
        return self.folder / "qmp.sock"

    def command(self) -> list[str]:
        """Return the command line. Unless `keep_root` is set, guest writes survive resets but not QEMU's exit."""
        ssdt = self.folder / "ssdt.bin"
        ssdt.write_bytes(_SSDT)
        return self.words(ssdt)

    def words(self, ssdt: Path) -> list[str]:
        """Return the command line, using this ACPI table."""
        snapshot = "off" if self.keep_root else "on"
        incoming = [] if self.incoming is None else ["-incoming", f"exec:cat {self.incoming}"]
        return [
            "qemu-system-x86_64", "-nodefaults", "-no-user-config", "-name", "dpu", "-machine", "q35",
            *accelerator(count_instructions=self.count_instructions),
            "-smp", "1", "-m", "1024", "-display", "none",
            "-kernel", str(self.vmlinux), "-initrd", str(self.initrd), "-append", KERNEL_ARGUMENTS,
            "-drive", f"if=none,id=root,file={self.root},format={self.root_format},snapshot={snapshot},cache=unsafe",
            "-device", "virtio-blk-pci,drive=root",
            "-drive", f"if=none,id=payload,file={self.payload},format=raw,readonly=on",
            "-device", "virtio-blk-pci,drive=payload",
            "-netdev", "user,id=oob,ipv6=off",
            "-device", f"virtio-net-pci,netdev=oob,mac={MANAGEMENT_MAC},romfile=",
            "-device", "virtio-rng-pci",
            "-device", "virtio-serial-pci",
            "-chardev", f"socket,id=qga,path={self.guest_agent},server=on,wait=off",
            "-device", "virtserialport,chardev=qga,name=org.qemu.guest_agent.0",
            "-chardev", f"socket,id=serial,path={self.serial},server=on,wait=off,logfile={self.console},logappend=on",
            "-serial", "chardev:serial",
            "-qmp", f"unix:{self.qmp},server=on,wait=off",
            # A comma is doubled in QEMU's options.
            "-smbios", f"type=1,manufacturer=Nvidia,product={PRODUCT.replace(',', ',,')}",
            "-acpitable", f"sig=SSDT,rev=2,oem_id=MLNX,oem_table_id=VBF,oem_rev=1,asl_compiler_id=VBF,data={ssdt}",
            *incoming, *self.options,
        ]  # fmt: skip


KERNEL_ARGUMENTS = (
    "console=ttyS0 quiet panic=-1 mitigations=off systemd.show_status=0 audit=0 "
    # Disable hardening and idle waits, which cost an emulated machine a fifth of its speed.
    "rcupdate.rcu_expedited=1 init_on_alloc=0 randomize_kstack_offset=off lsm= apparmor=0 "
    "cgroup_disable=memory nowatchdog "
    "transparent_hugepage=always "
    # QEMU 7.2 retranslates a program for each address at which it is loaded.
    "norandmaps"
)


def accelerator(*, count_instructions: bool = False) -> list[str]:
    """Return the accelerator options. KVM is opt-in, because the presence of /dev/kvm does not prove that it works."""
    if os.environ.get("DPU_VM_ACCEL") == "kvm" and not count_instructions:
        return ["-accel", "kvm", "-cpu", "max"]
    # Under emulation, AVX and five-level paging only cost time, and `erms` makes the guest copy memory byte by byte.
    cpu = ["-cpu", "max,avx=off,avx2=off,la57=off,erms=off"]
    if count_instructions:
        return ["-accel", "tcg,thread=single,tb-size=512", "-icount", "shift=0", *cpu]
    return ["-accel", "tcg,thread=multi,tb-size=512", *cpu]

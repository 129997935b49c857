"""The base image for tests: a minimal Debian with Python, built locally so that no registry is needed.

Packages are unpacked, not installed, so the linker cache and the compiled standard library are generated here.
"""

from pathlib import Path

from tools.programs import artifacts, debs, directories, workstation
from tools.virtual_dpu.image.keys import digest

RELEASE = "bookworm"
BASE = ("base-files", "libc-bin", "libpython3-stdlib", "libudev1", "python3-minimal")
STAGES = {"base": BASE, "builder": (*BASE, "coreutils", "dash", "python3-venv")}
"""The packages of the runtime image and of the builder image."""

_LEFT_OUT = ("/usr/share/doc/*", "/usr/share/man/*", "/usr/share/locale/*", "/usr/lib/*/gconv/*")
_HOOK = (
    'chroot "$1" {emulator}/sbin/ldconfig'
    ' && chroot "$1" {emulator}/usr/bin/python3 -m compileall -q -f --invalidation-mode unchecked-hash'
    " /usr/lib/python3.11"
)


def context() -> Path:
    """Return a build context with a Containerfile for the stages `base` and `builder`, and their files."""
    return _context("debian", STAGES, _HOOK.format(emulator=""))


def context_for_a_dpu() -> Path:
    """Like `context`, for arm64. It has only the `base` stage, because the builder runs natively."""
    hook = f'cp {emulator()} "$1/emulator" && {_HOOK.format(emulator="/emulator ")} && rm "$1/emulator"'
    return _context("dpu-debian", {"base": BASE}, hook, "--architectures=arm64", "--skip=check/qemu")


def emulator() -> Path:
    """Return a static QEMU user-mode emulator that runs the arm64 program given as its argument."""
    return debs.unpacked(["qemu-user-static"], suite=RELEASE) / "usr" / "bin" / "qemu-aarch64-static"


def _context(kind: str, stages: dict[str, tuple[str, ...]], hook: str, *options: str) -> Path:
    names = [word for packages in stages.values() for word in packages]
    target = directories.cache() / "images" / f"{kind}-{digest(RELEASE, *names, *_LEFT_OUT, hook, *options)}"

    def make(folder: Path) -> None:
        workstation.require({"mmdebstrap": "mmdebstrap"})
        folder.mkdir()
        lines = [f"FROM scratch AS {name}\nADD {name}.tar /\n" for name in stages]
        (folder / "Containerfile").write_text("".join(lines))
        for name, packages in stages.items():
            _unpack(packages, folder / f"{name}.tar", f"--extract-hook={hook}", *options)

    artifacts.build_once(target, "unpacking Debian for the images", make)
    artifacts.forget_old(target, f"{kind}-*", keep=1)
    return target


def _unpack(packages: tuple[str, ...], target: Path, *options: str) -> None:
    sudo = workstation.root_prefix("Creating the base image for tests")
    lines = target.with_suffix(".list")
    lines.write_text("".join(source.line() for source in debs.suites(RELEASE)))
    artifacts.step(
        f"unpacking {packages[-1]} and its dependencies",
        [
            *sudo,
            "env",
            "SOURCE_DATE_EPOCH=0",
            "mmdebstrap",
            "--quiet",
            "--variant=extract",
            "--mode=root",
            "--format=tar",
            f"--include={','.join(packages)}",
            *(f"--dpkgopt=path-exclude={path}" for path in _LEFT_OUT),
            '--aptopt=Acquire::Languages "none"',
            *options,
            RELEASE,
            target,
            lines,
        ],
    )
    lines.unlink()

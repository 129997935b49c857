"""Installs `dpu-host-port.service`, which connects the host when the DPU boots without the agent."""

from functools import cache
from pathlib import Path

from dpu_agent.machine import MachineError
from dpu_agent.paths import below, regular_file, sync_directory, write_atomically

_PACKAGE = Path(__file__).resolve().parents[1]
_UNIT = "/etc/systemd/system/dpu-host-port.service"
_ENABLED = "/etc/systemd/system/multi-user.target.wants"
_SCRIPT = "/usr/local/bin/dpu-host-port"
_SETTINGS = "/etc/dpu-host-port/settings"
_SOURCES = {
    _SCRIPT: "host_port/dpu-host-port.sh",
    _UNIT: "host_port/dpu-host-port.service",
    "/etc/dpu-host-port/82-dpu-network-operator.rules": "rules/82-dpu-network-operator.rules",
}
_SIZE_LIMIT = 65536


def read_settings(root: Path) -> str:
    """Return the service's settings, or an empty string unless this release's files are installed and enabled."""
    try:
        is_current = all(_read(root, name) == content for name, content in _packaged_files().items())
        if is_current and _link(root).is_symlink():
            return _read(root, _SETTINGS).decode(errors="replace")
    except OSError:
        pass  # the installation reports what is wrong
    return ""


def install(root: Path, settings: str) -> None:
    """Write the service's files, and enable it for the next boot.

    Raises:
        MachineError: a file could not be written.

    """
    files = _packaged_files() | {_SETTINGS: settings.encode(errors="replace")}
    try:
        for name, content in files.items():
            write_atomically(_entry(root, name), content, mode=0o755 if name == _SCRIPT else 0o644)
        # This comes last, so that a power failure leaves no enabled service without its files.
        link = _link(root)
        if not link.is_symlink():
            link.parent.mkdir(exist_ok=True)
            link.symlink_to(_UNIT)
            sync_directory(link.parent)
    except OSError as error:
        raise MachineError(
            f"{error.strerror}. Without this service, the host would lose its port when the agent is removed.",
            "Check that /etc and /usr/local/bin are writable and have free space.",
            errno=error.errno,
        ) from error


@cache
def _packaged_files() -> dict[str, bytes]:
    return {name: (_PACKAGE / source).read_bytes() for name, source in _SOURCES.items()}


def _read(root: Path, name: str) -> bytes:
    return regular_file(_entry(root, name), _SIZE_LIMIT) or b""


def _link(root: Path) -> Path:
    return below(root, _ENABLED) / Path(_UNIT).name


def _entry(root: Path, name: str) -> Path:
    """Resolve only the directory, so that writing a masked unit replaces its link and not /dev/null."""
    path = Path(name)
    return below(root, str(path.parent)) / path.name

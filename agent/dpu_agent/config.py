"""Reads the host configuration from its file or the pod's environment, and stores the last good one and the uplink.

Reading never changes the machine.
"""

import json
import os
from dataclasses import replace
from pathlib import Path

from dpu_agent.machine import MachineError
from dpu_agent.model.observation import Configuration, KnownUplink
from dpu_agent.paths import regular_file, write_atomically
from dpu_shared.errors import UserError
from dpu_shared.host_config import PATH, VARIABLE, HostConfig

LAST_GOOD = "/var/lib/dpu-network-operator/host-config.json"
"""Where the last good configuration is stored. It survives reboots and updates, and no MachineConfig writes there."""
UPLINK = "/var/lib/dpu-network-operator/uplink.json"
"""Where the `KnownUplink` is stored."""
LIMIT = 65536
"""Maximum file size in bytes, which bounds memory use. A real file has about 120."""
_WAIT = "Wait until the MachineConfig of the DPU Network Operator is applied; it installs this file."
_UNSET = f"Do not set {VARIABLE} manually: the operator's DaemonSet sets it."
_RESTORE = "Restore the file that the MachineConfig of the DPU Network Operator writes."


class _MissingError(UserError):
    """The file does not exist."""


def read(root: Path) -> Configuration:
    """Read the configuration of the machine whose file system is at `root`.

    An invalid file is reported in the result's `problem`; a missing file is not. An agent that runs in the operator's
    DaemonSet reads the configuration from its environment and ignores the file.
    """
    return replace(_read_configuration(root), known_uplink=read_uplink(root))


def _read_configuration(root: Path) -> Configuration:
    last_good = _last_good(root)
    given = os.environ.get(VARIABLE)
    try:
        if given is not None:
            return Configuration(current=HostConfig.from_json(given, remedy=_UNSET), last_good=last_good, at_boot=False)
        return Configuration(current=_load(_below(root, PATH), PATH), last_good=last_good)
    except _MissingError:
        return Configuration(last_good=last_good)
    except UserError as error:
        return Configuration(problem=error.message, hint=error.hint, last_good=last_good, at_boot=given is None)


def keep(root: Path, config: HostConfig) -> None:
    """Store the configuration as the last good one. The write is atomic, even across a power failure.

    Raises:
        MachineError: it could not be written.

    """
    if _last_good(root) != config:
        _store(root, LAST_GOOD, config.to_json(), what="configuration")


def read_uplink(root: Path) -> KnownUplink | None:
    """Return the stored uplink. A corrupt file counts as missing, and is replaced when the uplink is next seen."""
    try:
        data = json.loads(_read_file(_below(root, UPLINK), UPLINK))
        bridge, functions, switch_id, macs = (data[key] for key in ("bridge", "functions", "switchId", "hostPfMacs"))
    except (UserError, ValueError, TypeError, KeyError, RecursionError):
        return None
    if not (isinstance(functions, list) and isinstance(macs, list)):
        return None
    if not all(isinstance(each, str) for each in (bridge, switch_id, *functions, *macs)):
        return None
    return KnownUplink(bridge, tuple(functions), switch_id, tuple(macs))


def keep_uplink(root: Path, uplink: KnownUplink) -> None:
    """Store the uplink, as `keep` stores the configuration.

    Raises:
        MachineError: it could not be written.

    """
    if read_uplink(root) != uplink:
        data = {
            "bridge": uplink.bridge,
            "functions": uplink.functions,
            "switchId": uplink.switch_id,
            "hostPfMacs": uplink.host_pf_macs,
        }
        _store(root, UPLINK, json.dumps(data) + "\n", what="uplink")


def _store(root: Path, name: str, text: str, *, what: str) -> None:
    try:
        write_atomically(_below(root, name), text.encode())
    except OSError as error:
        raise MachineError(
            f"The {what} could not be saved to {name}: {error.strerror or error}.",
            "Check that the file system is writable and has free space.",
            errno=error.errno,
        ) from error


def _below(root: Path, path: str) -> Path:
    return root / path.lstrip("/")


def _last_good(root: Path) -> HostConfig | None:
    """Treat a corrupt file as missing: it is the agent's own cache, so users should not have to repair it."""
    try:
        return _load(_below(root, LAST_GOOD), LAST_GOOD)
    except UserError:
        return None


def _load(path: Path, shown: str) -> HostConfig:
    data = _read_file(path, shown)
    try:
        text = data.decode("utf-8")
    except UnicodeDecodeError as error:
        raise UserError(f"{shown} is not UTF-8 text.", _RESTORE) from error
    try:
        return HostConfig.from_json(text)
    except UserError as error:
        raise UserError(f"{shown} is not valid: {_lower(error.message)}", error.hint) from error


def _read_file(path: Path, shown: str) -> bytes:
    try:
        data = regular_file(path, LIMIT)
    except FileNotFoundError as error:
        raise _MissingError(f"{shown} does not exist.", _WAIT) from error
    except IsADirectoryError:
        data = None
    except OSError as error:
        raise UserError(f"{shown} cannot be opened: {error.strerror}.", _RESTORE) from error
    if data is None:
        raise UserError(f"{shown} is not a regular file.", _RESTORE)
    if len(data) > LIMIT:
        raise UserError(f"{shown} is larger than {LIMIT // 1024} KiB.", _RESTORE)
    return data


def _lower(message: str) -> str:
    return message[:1].lower() + message[1:]

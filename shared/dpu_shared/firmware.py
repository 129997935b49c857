"""Evaluates the card's firmware settings, so that the agent and the operator show the same warnings and commands.

The result is only advice: no state, condition or exit code depends on it.
"""

from collections.abc import Iterator, Mapping

from dpu_shared.card_report import Settings

MODEL = "INTERNAL_CPU_MODEL"
ENGINE = "INTERNAL_CPU_OFFLOAD_ENGINE"
_OWNERS = ("INTERNAL_CPU_PAGE_SUPPLIER", "INTERNAL_CPU_ESWITCH_MANAGER", "INTERNAL_CPU_IB_VPORT0")
_VFS = "NUM_OF_VFS"
_VFS_RANGE = range(2, 129)
"""The host takes one function itself, and the SR-IOV network operator accepts 128 at most."""
WANTED = {
    MODEL: 1,
    ENGINE: 0,
    **dict.fromkeys(_OWNERS, 0),
    "SRIOV_EN": 1,
    "PF_NUM_OF_VF_VALID": 0,
    _VFS: 8,
    "LINK_TYPE_P1": 2,
    "LINK_TYPE_P2": 2,
    "LAG_RESOURCE_ALLOCATION": 1,
}
"""The reported parameters, and the value to suggest for each."""
_ESSENTIAL = (ENGINE, "SRIOV_EN", _VFS)
"""Without these, nothing shows that the card can serve a host. A working card may lack any of the others."""


def mode(values: Mapping[str, int]) -> str:
    """Return the operating mode that these values select."""
    if values.get(MODEL) == 0:
        return "SeparatedHost"
    if ENGINE not in values:
        return "Unknown"
    if values[ENGINE]:
        return "NIC"
    return "Mixed" if any(values.get(name) for name in _OWNERS) else "DPU"


def summary(settings: Settings) -> str:
    """Return the mode and the restriction as a phrase."""
    rshim = "disabled" if settings.rshim_disabled else "enabled"
    host = f"host restricted, RShim set to {rshim}" if settings.restricted else "host restriction not confirmed"
    return f"mode {settings.mode}, {host}"


def warnings(settings: Settings) -> list[str]:
    """Return a message for wrong, pending and unknown values, and for an unrestricted host, each with its remedy."""
    return [*_wrong(settings), *_pending(settings), *_unknown(settings), *_unrestricted(settings)]


def _is_right(name: str, value: int | None) -> bool:
    return value in _VFS_RANGE if name == _VFS else value == WANTED[name]


def _stored(settings: Settings) -> dict[str, int]:
    """Return the next-boot values that matter. The names come from `WANTED`, because a DPU's own are untrusted."""
    stored = settings.next_boot
    return {name: stored[name] for name in WANTED if name in stored and name not in settings.not_needed}


def _suggest(name: str, settings: Settings) -> str:
    if name == _VFS and settings.next_boot[name] > _VFS_RANGE[-1]:
        return f"{name}={_VFS_RANGE[-1]}"
    current = settings.current.get(name)
    return f"{name}={current if _is_right(name, current) else WANTED[name]}"


def _wrong(settings: Settings) -> Iterator[str]:
    wrong = {name: value for name, value in _stored(settings).items() if not _is_right(name, value)}
    command = f"{settings.tool} -d {settings.device} set"
    # Separated-host mode hides the other parameters of the mode, and naming a hidden one fails the whole command.
    if wrong.pop(MODEL, None) is not None:
        yield (
            f"The card is set to separated-host mode. On the DPU, run `{command} {MODEL}=1`, and check "
            "`dpu-agent status` for values that this mode hides. Then power-cycle the host."
        )
    if wrong:
        found = ", ".join(f"{name}={value}" for name, value in wrong.items())
        fix = f"On the DPU, run `{command} {' '.join(_suggest(name, settings) for name in wrong)}`"
        if all(_is_right(name, settings.current.get(name)) for name in wrong):
            yield f"The next power cycle would apply wrong firmware settings: {found}. {fix}."
        else:
            yield f"The firmware has wrong settings: {found}. {fix}, and power-cycle the host."


def _pending(settings: Settings) -> Iterator[str]:
    changes = [
        f"{name} from {settings.current[name]} to {value}"
        for name, value in _stored(settings).items()
        if _is_right(name, value) and settings.current.get(name, value) != value
    ]
    if changes:
        yield (
            f"A firmware change is pending: {', '.join(changes)}. Power-cycle the host; a reboot is not enough. "
            f"Then check it on the DPU with `{settings.tool} -d {settings.device} -e query`."
        )


def _unknown(settings: Settings) -> Iterator[str]:
    missing = [name for name in _ESSENTIAL if name not in settings.current or name not in settings.next_boot]
    if missing or settings.error:
        cause = settings.error or f"no current value of {', '.join(missing)}"
        yield (
            f"{'Some' if settings.next_boot else 'The'} firmware settings are unknown ({cause}). "
            f"Check them on the DPU with `{settings.tool} -d {settings.device} -e query`."
        )


def _unrestricted(settings: Settings) -> Iterator[str]:
    command = f"{settings.restriction_tool} -d {settings.device}"
    if settings.restriction_error:
        yield (
            f"It is unknown whether the host is restricted ({settings.restriction_error}). "
            f"Check that on the DPU with `{command} query`."
        )
    elif not settings.restricted and settings.next_boot:
        yield (
            "The host is not confirmed as restricted, so root on it may control the DPU. If you do not trust it, read "
            f"docs/firmware.md, and run `{command} restrict --disable_tracer --disable_counter_rd "
            "--disable_port_owner` on the DPU. Add --disable_rshim if the DPU has another console."
        )

"""Renders the documents from `documents.py` as text, so that text and JSON output always agree."""

from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from dpu_agent.model.observation import Observation
from dpu_agent.model.reasons import Reason
from dpu_shared.card_report import parse_settings
from dpu_shared.safe_text import printable
from dpu_shared.steps import Disruption

Document = Mapping[str, Any]

_DISRUPTION_TEXT = {
    Disruption.NONE: "no disruption",
    Disruption.OVS_RESTART: "restarts Open vSwitch: traffic may pause for seconds",
    Disruption.LINK_FLAP: "takes links down for seconds",
    Disruption.REBOOT: "needs a reboot",
}
_NOT_OFFLOADED = "If the host has traffic, check that the uplink and the representor have hw-tc-offload on."


def plan_text(plan: Document) -> str:
    """Render a plan: problems first, then steps, held steps, and what could not be observed."""
    lines: list[str] = []
    problems = plan["problems"]
    steps = plan["steps"]
    held = plan["held"]
    _section(lines, _count(len(problems), "problem"), [_problem(problem) for problem in problems])
    numbered = (_step(step, number) for number, step in enumerate(steps, 1))
    _section(lines, f"{_count(len(steps), 'step')} to do, in this order", numbered)
    _section(lines, f"{_count(len(held), 'step')} held back", [_held(step) for step in held])
    _section(lines, "Not observed", _unseen(plan))
    if not problems and not steps and not held:
        lines.append("Nothing to do: the observed state matches the configuration.")
    return _text(lines)


def status_text(status: Document) -> str:
    """Render a status: the summary first, then the details."""
    warning = "warning: " if status["ready"] and status["reason"] != Reason.AS_CONFIGURED else ""
    lines = [f"{status['state']} ({warning}{status['reason']})"]
    if not status["problems"] and not status["failures"]:
        # Otherwise the message would only repeat the problems and failures listed below.
        lines.append(f"  {status['message']}")
    lines.append("")
    if status["source"] == "agent":
        age = status["heartbeatAgeSeconds"]
        lines.append(f"Reported by the running agent; its loop last made progress {age:.1f} s ago.")
    elif status["source"] == "observation":
        lines.append("No agent is running; this status comes from observing the machine directly.")
    if status["reportError"]:
        lines.append(f"This status could not be written to the Node: {status['reportError']}")
    if status["hostPfMacs"]:
        lines.append(f"Host PF MAC addresses: {', '.join(status['hostPfMacs'])}")
    if status.get("hardwareOffload"):  # older agents do not report it
        offload = _offload(status["hardwareOffload"])
        lines.append(f"Hardware offload: {offload}{_ago(status, 'hardwareOffloadAgeSeconds')}")
        lines.extend(f"  {line}" for line in _not_offloaded(status.get("card", {})))
    if lines[-1]:
        lines.append("")
    if "card" in status:
        _section(lines, f"Card{_ago(status, 'cardAgeSeconds')}", [[line] for line in _card(status["card"])])
        _section(lines, f"Firmware settings{_ago(status, 'settingsAgeSeconds')}", _settings(status))
    _section(lines, _count(len(status["problems"]), "problem"), [_problem(item) for item in status["problems"]])
    _section(lines, "Failed", [_failure(failure) for failure in status["failures"]])
    failed = [failure["step"] for failure in status["failures"]]
    waiting = [_step(step, None) for step in status["steps"] if step not in failed]
    _section(lines, f"{_count(len(waiting), 'step')} to do", waiting)
    _section(lines, f"{_count(len(status['held']), 'step')} held back", [_held(step) for step in status["held"]])
    _section(lines, "Not observed", _unseen(status))
    return _text(lines)


def observation_text(observation: Observation) -> str:
    """Render a summary of an observation. The JSON output has the full details."""
    lines = [f"boot {observation.boot_id or 'unknown'}, {observation.platform.product_name or 'product unknown'}"]
    for function in observation.functions:
        lines.append(
            f"function {function.address} ({function.device}, {function.driver or 'no driver'}): {function.mode}"
        )
        for port in function.ports:
            place = ", ".join(
                f"{name} {value}"
                for name, value in (("controller", port.controller), ("pf", port.pf), ("vf", port.vf))
                if value is not None
            )
            lines.append(f"  port {port.index}: {port.flavour} {place} {port.netdev or '(no netdev)'}".rstrip())
    for netdev in observation.netdevs:
        port_name = netdev.phys_port_name or "no port name"
        lines.append(f"netdev {netdev.name}: {netdev.link}, MTU {netdev.mtu}, {port_name}")
    if observation.ovs is not None:
        lines.append(f"Open vSwitch {observation.ovs.version}: hw-offload {observation.ovs.hw_offload or 'not set'}")
        lines.extend(
            f"  bridge {bridge.name}: {', '.join(port.name for port in bridge.ports) or 'no ports'}"
            for bridge in observation.ovs.bridges
        )
    lines.append(f"udev rules: {observation.rules}")
    configuration = observation.configuration
    if configuration.current is None:
        lines.append(f"configuration: {configuration.problem or 'none.'} {configuration.hint}".rstrip())
    lines.extend(f"not observed: {item.what}: {item.message} {item.hint}" for item in observation.unseen)
    return _text(lines)


def _offload(flows: Document) -> str:
    total = flows["flows"]
    offloaded = flows["offloaded"]
    if not total:
        return "unknown, because the uplink has no flows"
    return f"active on {offloaded} of the uplink's {total} flows" if offloaded else f"none of {total} flows"


def _not_offloaded(card: Document) -> Iterator[str]:
    def is_slow(flows: Document | None) -> bool:
        return bool(flows and flows["total"] and not flows["offloaded"])

    if is_slow(card.get("flows")):
        yield _NOT_OFFLOADED
    elif slow := [direction for direction, flows in (card.get("hostFlows") or {}).items() if is_slow(flows)]:
        yield f"No {' or '.join(slow)} flow of the host is offloaded. {_NOT_OFFLOADED}"


def _ago(status: Document, key: str) -> str:
    return "" if status.get(key) is None else f" (read {status[key]:.0f} s ago)"


def _card(card: Document) -> Iterator[str]:
    if card["uplink"]:
        yield f"uplink {_link(card['uplink'])}"
    members = {member["name"]: member for member in card.get("members", ())}
    yield from (f"bond member {_link(member)}" for member in members.values())
    for port in card["ports"]:
        if port != card["uplink"] and port["name"] not in members:
            yield f"port {_link(port)}"
    for function in card["functions"]:
        address = function["address"]
        running = function["firmware"]["running"]
        stored = function["firmware"]["stored"]
        pending = " (active after a reset of the card)" if running and stored and stored != running else ""
        yield f"{address} firmware: running {running or 'unknown'}, stored {stored or 'unknown'}{pending}"
        yield f"{address} health: {', '.join(map(_reporter, function['health'])) or 'unknown'}"
    if any(not reporter["healthy"] for function in card["functions"] for reporter in function["health"]):
        yield "For the cause of the error, see `devlink health show` and `journalctl -k -g mlx5_core`."
    yield from (f"not read: {item['message']}" for item in card["unseen"])


def _settings(status: Document) -> Iterator[list[str]]:
    from dpu_shared import firmware  # noqa: PLC0415 - a dry run does not need it

    if settings := parse_settings(status["card"].get("settings")):
        yield [firmware.summary(settings)]
        for name, stored in settings.next_boot.items():
            current = settings.current.get(name, "unknown")
            yield [f"{name}: {current}" + ("" if current == stored else f", next boot {stored}")]
        yield [f"- {message}" for message in firmware.warnings(settings)]
    if status.get("readingSettings"):
        yield ["The agent is reading them now. Run this command again in 20 s."]


def _link(link: Document) -> str:
    speed = f", {link['speedMbps'] / 1000:g} Gbit/s" if link["speedMbps"] else ""
    return f"{link['name']}: {link['state']}{speed}"


def _reporter(reporter: Document) -> str:
    counts = f" ({_count(reporter['errors'], 'error')}, {reporter['recoveries']} recovered)"
    state = "healthy" if reporter["healthy"] else "in ERROR"
    return f"{reporter['name']} {state}{counts if reporter['errors'] else ''}"


def _section(lines: list[str], title: str, items: Iterable[list[str]]) -> None:
    found = list(items)
    if found:
        lines.append(f"{title}:")
        for item in found:
            lines.extend(f"  {line}" for line in item)
        lines.append("")


def _count(number: int, noun: str) -> str:
    return f"{number} {noun}{'' if number == 1 else 's'}"


def _problem(problem: Document) -> list[str]:
    return _pair(f"{problem['reason']}: {problem['message']}", problem["hint"])


def _pair(message: str, hint: str) -> list[str]:
    return [f"- {message}", f"  {hint}"]


def _unseen(document: Document) -> list[list[str]]:
    """Render the observation errors that are not already listed as problems."""
    reported = {problem["message"] for problem in document["problems"]}
    return [
        _pair(f"{i['what']}: {i['message']}", i["hint"]) for i in document["unseen"] if i["message"] not in reported
    ]


def _step(step: Document, number: int | None) -> list[str]:
    mark = "-" if number is None else f"{number}."
    indent = " " * len(mark)
    return [
        f"{mark} {step['what']} ({_DISRUPTION_TEXT[Disruption(step['disruption'])]})",
        f"{indent} why: {step['why']}",
    ]


def _held(step: Document) -> list[str]:
    return [*_step(step, None), f"  held: {step['heldBecause']}"]


def _failure(failure: Document) -> list[str]:
    again = "will retry when the machine changes" if failure["terminal"] else "will retry"
    return [
        f"- to {failure['step']['what']} ({_count(failure['attempts'], 'attempt')}; {again})",
        f"  {failure['message']}",
        f"  {failure['hint']}",
    ]


def _text(lines: list[str]) -> str:
    while lines and not lines[-1]:
        lines.pop()
    return "".join(f"{printable(line)}\n" for line in lines)

"""The static part of the page: the number of healthy DPUs, the problems by cause, and the tenants' conditions."""

import re
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any
from urllib.parse import urlencode
from xml.etree import ElementTree as ET

from dpu_operator.commands.gather.page import causes
from dpu_operator.commands.gather.page.causes import CSS_CLASSES, Cause, TenantSummary
from dpu_operator.commands.gather.page.elements import Child, element, format_message, to_html
from dpu_operator.commands.status.plan.tenant import in_words
from dpu_operator.model.health import State
from dpu_operator.model.prose import counted

_NAMES_SHOWN = 12
_SIGNS = {State.UNHEALTHY: "✕", State.CHANGING: "…", State.UNKNOWN: "?", State.WAITING: "‖", State.HEALTHY: "✓"}
_WORDS = {
    State.HEALTHY: "healthy",
    State.WAITING: "waiting",
    State.UNKNOWN: "in an unknown state",
    State.CHANGING: "changing",
    State.UNHEALTHY: "unhealthy",
}
_SECTIONS = {State.CHANGING: "What is changing", State.UNKNOWN: "What is unknown", State.WAITING: "What is waiting"}


def title(summary: Mapping[str, Any]) -> str:
    found = _health_text(summary["dpus"], causes.tenants(summary))
    return to_html(element("title", f"{found}, {_time(summary['made'])}"))


def headline(summary: Mapping[str, Any]) -> str:
    """Render the overall health, and the time of the snapshot."""
    dpus = summary["dpus"]
    found = causes.tenants(summary)
    state = causes.worst([*map(causes.state_of, dpus), *(tenant.state for tenant in found)])
    state = State.UNKNOWN if state is State.HEALTHY and not dpus else state
    facts: list[Child] = [f"{counted(len(found), 'tenant')}, as seen on ", _moment(summary["made"])]
    hidden = " Names of nodes and addresses are replaced." if summary["hidden"] else ""
    facts.append(f" by dpu-operator {summary['version']}.{hidden}")
    return to_html(element("h1", _sign(state), " ", _health_text(dpus, found)), element("p", *facts))


def missing(summary: Mapping[str, Any]) -> str:
    """Render what could not be read, one line for each group, or nothing if everything was read."""
    if not summary["missing"]:
        return ""
    lines = element("ul", *map(_missing, summary["missingGroups"]))
    heading = element("h2", "Not everything could be read", id="missing")
    return to_html(element("section", heading, lines, class_="missing", **{"aria-labelledby": "missing"}))


def faults(summary: Mapping[str, Any]) -> str:
    """Render each cause with its explanation and remedy. Causes that need no action get separate sections."""
    found = causes.causes(summary)
    wrong = [cause for cause in found if cause.state is State.UNHEALTHY]
    complete = not summary["missing"] and all(cause.state is not State.UNKNOWN for cause in found)
    nothing = element("p", _sign(State.HEALTHY), f" Nothing is wrong{'' if complete else ' in what could be read'}.")
    parts = [element("ul", *map(_fault, wrong), class_="faults") if wrong else nothing]
    for state, heading in _SECTIONS.items():
        if same := [cause for cause in found if cause.state is state]:
            parts.append(element("h3", _sign(state), f" {heading}"))
            parts.append(element("ul", *map(_fault, same), class_=f"faults {CSS_CLASSES[state]}"))
    return to_html(*parts)


def tenants(summary: Mapping[str, Any]) -> str:
    """Render the conditions of each tenant, the worst first."""
    found = causes.tenants(summary)
    if not found:
        return to_html(element("p", "There is no tenant."))
    alone = {"open": "open"} if len(found) == 1 else {}
    return to_html(*(_tenant(tenant, alone) for tenant in found))


def _missing(group: Mapping[str, Any]) -> ET.Element:
    text = group["summary"]
    messages = group["messages"]
    if len(messages) == 1:
        return element("li", *format_message(text))
    each = element("ul", *(element("li", *format_message(message)) for message in messages))
    return element("li", element("details", element("summary", f"{text[:1].upper()}{text[1:]}"), each))


def _fault(cause: Cause) -> ET.Element:
    first = cause.names[0][0]
    several = len(cause.names) > 1
    things = counted(len(cause.names), cause.affects)
    heading = element("h3", f"{things}: {in_words(cause.reason) or _WORDS[cause.state]}")
    whose = [element("b", f"{first}: ")] if several and first not in cause.message else []
    content = [element("p", *whose, element("bdi", *format_message(cause.message)))]
    if cause.remedy:
        content.append(
            element("p", "If it persists: " if cause.state is State.CHANGING else "", *format_message(cause.remedy))
        )
    content += [
        element("p", *format_message(text), class_="soft") for text in causes.explanation(cause.reason, cause.state)
    ]
    names: list[Child] = []
    for name, place in cause.names[:_NAMES_SHOWN]:
        names += [element("a", name, href=f"#{place}"), " "]
    if len(cause.names) > _NAMES_SHOWN:
        more = f"and {len(cause.names) - _NAMES_SHOWN:,} more"
        everyone = urlencode({"state": f"{cause.where}:{cause.reason}"})
        names.append(element("a", more, href=f"#{everyone}") if cause.affects == "DPU" else more)
    where = element("p", *_broken_between_words(cause.where), class_="soft")
    return element("li", element("div", heading, where), element("div", *content), element("p", *names, class_="names"))


def _tenant(tenant: TenantSummary, attributes: dict[str, str]) -> ET.Element:
    name, pool, release = (tenant.given[key] for key in ("name", "pool", "release"))
    conditions = sorted(
        ((tenant.condition_state(condition), condition) for condition in tenant.given["conditions"]),
        key=lambda pair: list(State).index(pair[0]),
    )
    facts = f" {_health_text(tenant.dpus)}, pool {pool}, release {release or 'not known'}"
    head = element("summary", _sign(tenant.state), " ", element("b", element("bdi", name)), facts)
    for state in (State.UNHEALTHY, State.CHANGING):
        if kinds := [condition["type"] for found, condition in conditions if found is state]:
            words = _WORDS[state]
            head.append(element("span", f" {words[:1].upper()}{words[1:]}: {', '.join(kinds)}", class_="soft"))
    body = element("p", "It has no conditions.")
    if conditions:
        titles = element("tr", *(element("th", name, scope="col") for name in ("Condition", "Status and message")))
        body = element("table", element("thead", titles), element("tbody", *(_condition(*each) for each in conditions)))
    return element("details", head, body, **attributes, **{"data-tenant": name})


def _condition(state: State, condition: Mapping[str, Any]) -> ET.Element:
    since = element("small", "Since ", _moment(condition["since"]))
    content = element("b", f"{condition['status']}, {in_words(condition['reason'])}. ")
    return element(
        "tr",
        element("th", _sign(state), " ", *_broken_between_words(condition["type"]), scope="row"),
        element("td", content, element("bdi", *format_message(condition["message"])), " ", since),
    )


def _broken_between_words(name: str) -> Iterator[Child]:
    """Allow line breaks between the words of a CamelCase name such as MachineConfigApplied."""
    first, *others = re.split(r"(?<=[a-z])(?=[A-Z])", name)
    yield first
    for part in others:
        yield element("wbr")
        yield part


def _health_text(dpus: Iterable[Mapping[str, Any]], tenants: Sequence[TenantSummary] = ()) -> str:
    """Summarize the health of the DPUs, and of the tenants if theirs is worse."""
    found = Counter(map(causes.state_of, dpus))
    return _dpus(found) + _besides(causes.worst(found), tenants)


def _dpus(found: Counter[State]) -> str:
    total = found.total()
    parts = [(found[state], words) for state, words in _WORDS.items() if found[state]]
    if not total:
        return "No DPU was found"
    if total == 1:
        return f"The only DPU is {parts[0][1]}"
    if found[State.UNHEALTHY] == total:
        return f"None of the {total:,} DPUs is healthy"
    if len(parts) == 1:
        return f"All {total:,} DPUs are {parts[0][1]}"
    first, *rest = [f"{number:,}{{}} {'is' if number == 1 else 'are'} {words}" for number, words in parts]
    return ", ".join([first.format(f" of {total:,} DPUs"), *(each.format("") for each in rest)])


def _besides(dpus: State, tenants: Sequence[TenantSummary]) -> str:
    """Return a clause such as ", but the tenant is …" if a tenant's state is worse than the DPUs', or ''."""
    state = causes.worst(tenant.state for tenant in tenants)
    if list(State).index(state) >= list(State).index(dpus):
        return ""
    if len(tenants) == 1:
        return f", but the tenant is {_WORDS[state]}"
    number = sum(tenant.state is state for tenant in tenants)
    return f", but {number:,} of {len(tenants):,} tenants {'is' if number == 1 else 'are'} {_WORDS[state]}"


def _sign(state: State) -> ET.Element:
    """Return the state's icon, with a label for screen readers."""
    return element(
        "span", _SIGNS[state], class_=f"sign {CSS_CLASSES[state]}", role="img", **{"aria-label": CSS_CLASSES[state]}
    )


def _moment(time: str) -> ET.Element:
    return element("time", _time(time), datetime=time)


def _time(time: str) -> str:
    """Format a time in UTC, to match the clusters' logs."""
    return f"{time[:10]} {time[11:19]} UTC" if time else "-"

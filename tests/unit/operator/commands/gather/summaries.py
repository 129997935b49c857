"""Summaries of example fleets, in the form that `gather` passes to its HTML page."""

import dataclasses
import datetime as dt

from dpu_operator.commands.gather.gather import health_summary
from dpu_operator.commands.gather.plan.missing import Missing, grouped
from dpu_operator.commands.status.plan.tenant import TenantStatus, as_data, observe
from dpu_operator.commands.status.plan.trouble import by_conditions
from dpu_operator.model.health import Fact, Health, State
from tests.unit.operator.example_world import NOW

LINKS = ("node", "mapping", "configuration", "agent", "ovnkube", "lease", "host")


def dpu(
    name="dpu-1", *, broken="", reason="NotReported", tenant="tenant-1/cluster", transient=False, state=State.UNHEALTHY
):
    facts = tuple(
        Fact(
            link,
            State.CHANGING if transient else state,
            f"{name}: {link} fails.",
            reason,
            f"Run `repair {link}` on {name}.",
        )
        if link == broken
        else Fact(link, State.HEALTHY, f"{link} of {name} is healthy.")
        for link in (*LINKS, *(["drain"] if broken == "drain" else []))
    )
    return as_data(TenantStatus(tenant, (), (), {name: "4.20.3"}), Health(name, f"host-of-{name}", facts))


def condition(kind, status, reason, message="It says so."):
    return {"type": kind, "status": status, "reason": reason, "message": message, "since": "2026-12-20T09:11:02Z"}


def summary(*, missing=(), **changes):
    missing = [Missing(each) if isinstance(each, str) else each for each in missing]
    changes |= {"missing": [each.message for each in missing], "missingGroups": grouped(missing)}
    tenant = {"name": "tenant-1/cluster", "pool": "dpu", "release": "4.20.3", "conditions": []}
    given = {"tenants": [tenant], "dpus": [dpu()], "events": [], "hidden": False}
    found = {"made": "2026-12-21T00:31:15Z", "version": "0.1.0", "hostsWithoutDpu": [], **given, **changes}
    return found | {"tenants": [each | {"troubles": tenant_troubles(each, found["made"])} for each in found["tenants"]]}


def tenant_troubles(tenant, made):
    conditions = [each | {"lastTransitionTime": each["since"]} for each in tenant["conditions"]]
    return [dataclasses.asdict(each) for each in by_conditions(conditions, dt.datetime.fromisoformat(made))]


def event(name="Node dpu-1", message="It happened.", **changes):
    given = {"time": "2026-12-21T00:20:00Z", "tenant": "", "object": name, "type": "Normal", "reason": "Happened"}
    return {**given, "message": message, "count": 1, **changes}


def seen(world, **changes):
    """Return the summary that `gather` would build for a world whose operator has written its status."""
    health = health_summary([world.config], [observe(world.infra(), world.tenant)])
    return summary() | {"made": f"{NOW:%Y-%m-%dT%H:%M:%SZ}", **health, **changes}


def fleet(dpus, events, *, tenants=2, missing=()):
    """Return a fleet in which every tenth DPU is unhealthy and every tenth event is a warning. The newest is last."""
    names = [f"tenant-{number}/cluster" for number in range(1, tenants + 1)]
    broken = {0: "agent", 10: "node"}
    return summary(
        missing=missing,
        tenants=[{"name": name, "pool": "dpu", "release": "4.20.3", "conditions": []} for name in names],
        dpus=[dpu(f"dpu-{n}", broken=broken.get(n % 20, ""), tenant=names[n % tenants]) for n in range(dpus)],
        events=[
            event(
                f"Node dpu-{n % dpus}",
                f"Event {n} happened.",
                type="Normal" if n % 10 else "Warning",
                time=f"2026-12-20T{n * 24 // events:02}:{n % 60:02}:00Z",
            )
            for n in range(events)
        ],
    )

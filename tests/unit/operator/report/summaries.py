"""Summaries of made-up fleets, as `gather` gives them to the page."""

import copy

from dpu_operator.commands.gather.gather import as_told
from dpu_operator.commands.status.plan.chain import Chain, ChainLink, ChainState, tenant_of
from dpu_operator.commands.status.status import as_data
from tests.unit.operator.worlds import NOW

LINKS = ("node", "mapping", "configuration", "agent", "ovnkube", "lease", "host")


def dpu(name="dpu-1", *, broken="", reason="NotReported", tenant="tenant-1/cluster", moves=False):
    links = tuple(
        ChainLink(
            link, ChainState.BROKEN, f"{name}: {link} fails.", reason, f"Run `mend {link}` on {name}.", moves=moves
        )
        if link == broken
        else ChainLink(link, ChainState.OK, f"{link} of {name} is well.")
        for link in (*LINKS, *(["drain"] if broken == "drain" else []))
    )
    return as_data(Chain(tenant, name, f"host-of-{name}", "4.20.3", links))


def condition(kind, status, reason, message="It says so."):
    return {"type": kind, "status": status, "reason": reason, "message": message, "since": "2026-12-20T09:11:02Z"}


def summary(**changes):
    tenant = {"name": "tenant-1/cluster", "pool": "dpu", "release": "4.20.3", "conditions": []}
    given = {"tenants": [tenant], "dpus": [dpu()], "events": [], "missing": [], "hidden": False}
    return {"made": "2026-12-21T00:31:15Z", "version": "0.1.0", **copy.deepcopy(given), **changes}


def event(name="Node dpu-1", message="It happened.", **changes):
    given = {"time": "2026-12-21T00:20:00Z", "tenant": "", "object": name, "type": "Normal", "reason": "Happened"}
    return {**given, "message": message, "count": 1, **changes}


def seen(world, **changes):
    """As `gather` would tell it of a world whose operator has written its status."""
    told = as_told([world.config], [tenant_of(world.infra(), world.tenant)])
    return summary(**{"made": f"{NOW:%Y-%m-%dT%H:%M:%SZ}", **told, **changes})


def as_before(told):
    """The same as releases have written it that knew neither what resolves on its own nor first causes."""
    told = copy.deepcopy(told)
    for tenant in told["tenants"]:
        del tenant["troubles"]
    for each in told["dpus"]:
        del each["moves"], each["cause"]
        for link in each["links"]:
            del link["moves"]
    return told


def fleet(dpus, events, *, tenants=2):
    """Every tenth DPU is not well; every tenth event is a warning. The last of each is the newest."""
    names = [f"tenant-{number}/cluster" for number in range(1, tenants + 1)]
    broken = {0: "agent", 10: "node"}
    return summary(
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

"""`status` and `explain` on a terminal."""

import pytest

from dpu_operator.commands.status import explain, status, wrapping
from dpu_operator.commands.status.plan import overview
from dpu_operator.commands.status.screen import LiveView
from dpu_operator.model.kinds import NODE
from dpu_operator.model.objects import Ref
from dpu_operator.plan.nodes.host_label import PROGRESS
from tests.unit.operator.commands.status.status_rig import patch_host, run_status
from tests.unit.operator.commands.status.tenant_changes import HOST, SPACE, Site
from tests.unit.operator.plan.partial.fleet_events import merged


@pytest.fixture
def site(monkeypatch):
    monkeypatch.setattr(wrapping, "is_terminal", lambda: True)
    monkeypatch.setenv("COLUMNS", "80")
    return Site(monkeypatch)


async def screen(capsys, **given):
    _, out, err = await run_status(capsys, tenant=SPACE, **given)
    assert err == ""
    return [line.rstrip() for line in out.splitlines()]


async def test_summary_comes_before_a_narrow_table(site, capsys):
    site.cordon()
    assert await screen(capsys) == [
        "tenant-1/cluster: Action required",
        "  DPUs:     3 of 3 configured",
        "  Hosts:    2 of 3 served by a DPU",
        "  Rollout:  0 of 1 in spec.hosts done",
        "  Tenant:   OpenShift 4.20.3",
        "",
        "  - dpu-host-1 is cordoned. If no work on it is in progress, run",
        "    `kubectl uncordon dpu-host-1` in the tenant.",
        "",
        "DPU              HOST         AGENT   STATUS",
        "tenant-1-dpu-0   dpu-host-0   Ready   Serving",
        "tenant-1-dpu-1   dpu-host-1   Ready   Host is cordoned",
        "tenant-1-dpu-2   dpu-host-2   Ready   Serving",
    ]


async def test_missing_host_is_named_and_counted(site, capsys):
    site.lack_host()
    lines = await screen(capsys)
    assert "  Hosts:    2 of 3 served by a DPU" in lines
    assert "tenant-1-dpu-1   dpu-host-1   Ready   Host is not in the tenant" in lines


async def test_host_is_queued_until_its_hand_over_begins(site, capsys):
    site.own_network()
    site.rollout("HandingOver", (HOST, "HandingOver", "Waiting for dpu-host-0 to return."))
    assert (await screen(capsys))[-2].endswith("Host is queued")
    patch_host(site, SPACE, {"metadata": {"annotations": {PROGRESS: "HandingOver"}}, "spec": {"unschedulable": True}})
    assert (await screen(capsys))[-2].endswith("Handing over")


async def test_wide_has_the_other_columns(site, capsys):
    lines = await screen(capsys, output="wide")
    assert lines[0] == "tenant-1/cluster: Ready"
    assert {"LEASE", "VFS", "RELEASE", "WHY"} < set(lines[-4].split())


async def test_json_has_no_summary(site, capsys):
    assert (await screen(capsys, output="json"))[0] == "{"


async def test_long_names_and_messages_fit(site, capsys):
    node = site.infra.objects[Ref(NODE, None, f"{SPACE}-dpu-0")]
    site.infra.put(merged(node, {"metadata": {"name": "bluefield-3.rack-17.row-4.infra.datacenter.example.com"}}))
    site.agent("Degraded", "A long message. " * 20)
    lines = explain.fitted_text(*explain.find(await status.read_tenants(site.infra, SPACE), HOST), 80)
    assert max(map(len, [*lines, *await screen(capsys)])) <= 80


async def test_cluster_text_stays_text(site, capsys):
    site.agent("Degraded", "[red]x[/nothing] :smile: \x1b[2J")
    lines = await screen(capsys)
    assert "[red]x[/nothing] :smile:" in " ".join(lines)
    assert all(line.isprintable() for line in lines)


async def test_large_fleet_shows_its_worst_dpus(site, capsys, monkeypatch):
    monkeypatch.setattr(overview, "ROW_LIMIT", 1)
    site.agent("Degraded", "No cable.")
    row, note = (await screen(capsys))[-2:]
    assert (row.split()[1], note) == (HOST, "2 more are not shown. -o wide lists all.")


@pytest.mark.parametrize(("height", "drawn", "last"), [(24, 11, "tenant-1-dpu-2"), (6, 5, "…")])
async def test_live_view_erases_what_it_has_drawn(site, capsys, monkeypatch, *, height, drawn, last):
    monkeypatch.setenv("LINES", str(height))
    view = LiveView(unwell=False)
    view.redraw(await status.read_tenants(site.infra, SPACE), "Waiting.")
    lines = capsys.readouterr().out.rpartition("\x1b[J")[2].splitlines()
    assert (len(lines), lines[0], lines[-1].split()[0]) == (drawn, "Waiting.", last)
    view.close()
    assert capsys.readouterr().out == f"\r\x1b[{drawn}A\x1b[J"


async def test_long_command_stays_on_one_line(site, capsys):
    command = f"`kubectl get {'node ' * 20}`"
    site.agent("Degraded", f"Run {command}")
    assert f"    {command}." in await screen(capsys)


def test_command_is_never_broken():
    assert wrapping.wrap("Run `kubectl get nodes`, or not.", 10) == ["Run", "`kubectl get nodes`,", "or not."]

"""A tenant's zone on its DPU: the rendered containers, their unmodified scripts, and real OVN."""

import shlex

import pytest

from tests.ovn.dpu import KUBELET_IP, NODE, SYSTEM_ID, TENANT_NODE, VARIABLES, map_dpu
from tests.ovn.zone import DATABASES, PROGRAMS
from tools.programs.waiting import eventually

CAP_SYS_ADMIN, CAP_SYS_NICE = 21, 23


def test_zone_is_named_after_the_tenant_node(zone):
    zone.start()
    assert zone.name() == TENANT_NODE
    assert zone.nbctl("get", "NB_Global", ".", "options:name") == TENANT_NODE
    assert zone.nbctl("get", "NB_Global", ".", "options:northd-backoff-interval-ms") == '"300"'
    assert zone.nbctl("get", "NB_Global", ".", "ipsec") == "false"
    assert zone.nbctl("get", "NB_Global", ".", "options:use_ct_inv_match") == '"true"'
    # northd compiles the zone.
    zone.nbctl("ls-add", "tenant-switch")
    eventually(lambda: zone.compiled("tenant-switch"))
    assert zone.sbctl("get", "SB_Global", ".", "options:name") == TENANT_NODE
    # ovn-controller has joined it, with the tenant node's name and this DPU's tunnel address.
    eventually(lambda: zone.chassis() != "")
    assert zone.sbctl("get", "Chassis", SYSTEM_ID, "hostname") == TENANT_NODE
    encap = zone.sbctl("--bare", "--columns=type,ip,chassis_name", "list", "Encap").split()
    assert encap == ["geneve", KUBELET_IP, SYSTEM_ID]
    zone.nbctl("--wait=hv", "sync")  # wait for ovn-controller to catch up
    assert zone.dpu.flows()


def test_databases_use_long_inactivity_probes(zone):
    zone.start("nbdb", "sbdb")
    columns = ("--bare", "--columns=target,inactivity_probe", "list", "Connection")
    assert zone.nbctl(*columns).split() == ["punix:/var/run/ovn/ovnnb_db.sock", "60000"]
    assert zone.sbctl(*columns).split() == ["punix:/var/run/ovn/ovnsb_db.sock", "180000"]


def test_hook_does_not_wait_for_a_tenant_node(zone):
    """While a hook runs, the kubelet does nothing else for the pod."""
    zone.pod.folder(VARIABLES).joinpath(NODE).unlink()
    for name in DATABASES:
        zone[name].start()
        assert zone[name].post_start().ok
        assert zone[name].running()
    map_dpu(zone.pod)
    # The hooks skipped their work, so both containers exit and the kubelet restarts them with their hooks.
    for name in DATABASES:
        assert zone[name].wait_for_exit() == 0
    zone.start("nbdb", "sbdb")
    assert zone.name() == TENANT_NODE


@pytest.mark.parametrize("name", DATABASES)
def test_hook_that_ran_too_early_is_rerun(zone, name):
    """The mapping arrived after the hook checked for it, but before the database's script did."""
    zone[name].start()
    zone.ready(name)
    variables = zone.pod.folder(VARIABLES)
    hook = "ENV_DIR=/nowhere exec " + shlex.join(zone[name].hook())
    assert zone[name].run("/bin/bash", "-c", hook).ok
    assert variables.joinpath(NODE).exists()
    zone[name].wait_for_exit()
    zone.start(name)


def test_each_container_runs_its_program_once(zone):
    """There must be no second process that the container runtime would have to kill."""
    zone.start()
    for name, program in PROGRAMS.items():
        assert list(zone[name].members().values()).count(program) == 1


def test_containers_have_only_requested_caps(zone):
    zone.start("nbdb", "sbdb", "northd")
    assert not any(zone[name].has_capability(PROGRAMS[name], CAP_SYS_ADMIN) for name in ("nbdb", "sbdb", "northd"))
    assert zone["northd"].has_capability("ovn-northd", CAP_SYS_NICE)

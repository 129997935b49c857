"""What `hosts prepare` reports is true even if the operator moves hosts or writes the same objects meanwhile."""

import pytest

from dpu_operator.commands.hosts import prepare_hosts
from dpu_operator.hosts.plan.names import ATTACHMENT_REF, DEFAULT_NETWORK_REF, HOSTS_REF
from dpu_operator.plan.nodes.host_label import DPU_HOST_LABEL, POOL_LABEL
from tests.unit.operator.hosts.hand_over_world import HOST
from tests.unit.operator.hosts.unprepared_clusters import obj


@pytest.fixture(autouse=True)
def _release(bare):
    bare.set_release("4.23.1")
    bare.tenant.put(obj(DEFAULT_NETWORK_REF.kind, "default", DEFAULT_NETWORK_REF.namespace, spec={"config": "{}"}))


@pytest.mark.parametrize(
    ("label", "message"), [(DPU_HOST_LABEL, f"in use on {HOST}"), (POOL_LABEL, f"now reboots {HOST}")]
)
def test_hand_over_during_the_prompt_voids_the_confirmation(bare, command, monkeypatch, label, message):
    monkeypatch.setattr(prepare_hosts, "require_confirmation", lambda *_, **__: bare.label(HOST, **{label: ""}))
    assert message in command("prepare", "--primary-networks=2", code=1).err
    assert bare.tenant.writes == []


def test_host_that_is_handed_over_during_the_writes_is_listed(bare, command):
    bare.tenant.refuse = lambda verb, _: bare.label(HOST, **{DPU_HOST_LABEL: ""}) if verb == "apply" else None
    command.confirmed("prepare", code=0)
    assert list(bare.tenant.objects[HOSTS_REF]["data"]) == [HOST]


def test_object_that_is_changed_back_is_reported(bare, command):
    command.meanwhile = lambda: bare.tenant.objects.pop(ATTACHMENT_REF, None)
    outcome = command.confirmed("prepare", code=1)
    assert f"{ATTACHMENT_REF} was applied, but" in outcome.err
    assert "Applied" not in outcome.out

"""A pod's termination message alone does not decide the advice: other facts about the DPU may rule it out."""

import pytest

from dpu_operator.plan.pods import symptoms
from dpu_operator.plan.pods.diagnosis import ServedHost, diagnose
from dpu_shared.node_report import REACHED, NodeReport, State

CHASSIS = f"{symptoms.CHASSIS_ID} cannot be changed once set"


def remedy(log_text, **known):
    """Return the remedy for a message with which ovnkube has exited repeatedly, or '' if none is needed."""
    symptom = symptoms.read(log_text)
    assert symptom.symptom is not None
    found = diagnose(symptom.symptom, symptom.words, ServedHost("dpu-host-1", **known), often=True)
    return found.hint if found else ""


def tenant_node(**annotations):
    return {"metadata": {"name": "dpu-host-1", "annotations": annotations}}


def reported(tenant_api):
    return NodeReport(State.READY, tenant_api=tenant_api)


@pytest.mark.parametrize(
    ("log_text", "variable", "corrected", "fallback"),
    [
        (
            "could not find subnet on DPU matching node IP 192.0.2.1",
            "GATEWAY_ROUTER_SUBNET",
            "Correct GATEWAY",
            "Set GATEWAY",
        ),
        (
            "invalid encap IP 192.0.2.1: does not exist",
            "NODE_IP",
            "Correct NODE_IP",
            "Correct external_ids:ovn-encap-ip",
        ),
        (
            "gateway VLAN ID option: 7 is supported only in shared gateway mode",
            "GATEWAY_VLANID",
            "Remove GATEWAY_VLANID",
            "Remove external_ids",
        ),
    ],
)
def test_variable_is_blamed_only_if_it_is_set(log_text, variable, corrected, fallback):
    assert remedy(log_text, variables={variable: "x"}).startswith(corrected)
    assert remedy(log_text).startswith(fallback)


@pytest.mark.parametrize(
    "cause",
    [
        "dial tcp: lookup api.tenant.example on 192.0.2.53:53: no such host",
        "x509: certificate has expired or is not yet valid",
        "x509: certificate signed by unknown authority",
        "dial tcp 192.0.2.1:6443: i/o timeout",
    ],
)
def test_no_network_advice_if_the_agent_reaches_the_api(cause):
    assert "The DPU's agent reaches it now" in remedy(cause, report=reported(REACHED))
    for report in (None, reported(""), reported("it does not answer")):
        assert "agent reaches it" not in remedy(cause, report=report)


def test_credential_advice_ignores_the_agents_check():
    assert "discard the DPU's certificate" in remedy("Unauthorized", report=reported(REACHED))


def test_chassis_id_mismatch_needs_an_id_on_the_node():
    assert "adopts the Node's ID" in remedy(CHASSIS, tenant_node=tenant_node(**{symptoms.CHASSIS_ID: "5f1c"}))
    assert "adopts the Node's ID" in remedy(CHASSIS), "the tenant's node is not known"
    assert remedy(CHASSIS, tenant_node=tenant_node()) == ""


@pytest.mark.parametrize("annotation", [symptoms.MGMT_PORT, symptoms.DPU_HOST_ADDR])
def test_no_wait_for_an_annotation_that_exists(annotation):
    log_text = f"{annotation} annotation not found"
    assert remedy(log_text, tenant_node=tenant_node())
    assert remedy(log_text, tenant_node=tenant_node(**{annotation: "x"})) == ""


def test_host_with_its_own_ovs_gets_hand_over_advice():
    log_text = f"{symptoms.DPU_HOST_ADDR} annotation not found"
    by_hand, by_command = tenant_node(), tenant_node()
    by_command["metadata"]["labels"] = {"node-role.kubernetes.io/dpu-host": ""}
    assert "own Open vSwitch is still on: `dpu-operator hosts hand-over" in remedy(log_text, tenant_node=by_hand)
    assert "hand-over --tenant-kubeconfig ADMIN dpu-host-1`" in remedy(log_text, tenant_node=by_hand)
    assert "Open vSwitch" not in remedy(log_text, tenant_node=by_command)

"""A healthy situation for tests to modify."""

import dataclasses

from dpu_operator.model.clusters import UNSEEN_TENANT, LinkState, TenantLink
from dpu_operator.plan.conditions.situation import Situation
from dpu_operator.plan.features.evaluate import Features
from dpu_operator.plan.nodes.mapping import NodeMapping
from dpu_operator.plan.ovnkube.image import ImageChoice
from dpu_operator.plan.ovnkube.namespace_objects import Desired
from dpu_operator.plan.pods.rollout import Following, TenantPhase, UpgradePhase
from dpu_operator.plan.tenant.topology import Detection, Topology
from dpu_shared.host_config import HostConfig
from tests.unit.operator.plan.delivery.healthy_infra import healthy_infra


def situation(**changes):
    parts = {
        "infra": healthy_infra(),
        "tenant": dataclasses.replace(UNSEEN_TENANT, link=TenantLink(LinkState.UP)),
        "members": (),
        "detection": Detection(Topology.INTERCONNECT, "4.20.1"),
        "features": Features(),
        "mapping": NodeMapping(),
        "hosts_without_dpu": (),
        "services": {},
        "rollout_awaits": (),
        "host": HostConfig(),
        "delivery": None,
        "delivery_problem": None,
        "wanted": Desired(),
        "desired": {},
        "copies": (),
        "foreign": (),
        "image": ImageChoice("image", "4.20.1", "infra", "", matched=True),
        "following": Following("4.20.1", TenantPhase(UpgradePhase.SETTLED)),
        "waits": (),
        "maintenance": None,
        "reboots": None,
        "system_pods": None,
    }
    return Situation(**parts | changes)

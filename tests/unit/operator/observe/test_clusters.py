"""Watches, a one-time read and a folder give the same view of a cluster."""

import dataclasses

from dpu_operator.commands.render import folder
from dpu_operator.model.clusters import TenantKey, Visibility
from dpu_operator.model.kinds import VALIDATING_WEBHOOK
from dpu_operator.observe import snapshot
from dpu_operator.observe.scope import GATE_KINDS, GATE_SELECTOR
from tests.unit.operator.api_server import ApiServer
from tests.unit.operator.example_world import AGENT, TENANT_NAMESPACE, example_config, example_infra, foreign
from tests.unit.operator.operator_stage import card_report, opened, tenant_objects

WEBHOOK = {
    "apiVersion": VALIDATING_WEBHOOK.api_version,
    "kind": VALIDATING_WEBHOOK.kind,
    "metadata": {"name": "unrelated"},
}
ONLY_OPERATORS_KNOW = {
    "siblings",
    "node_credential",
    "dpu_permissions",
    "lookups",
    "queries_registries",
    "pods_visibility",
}


async def test_tenant_is_the_same_from_watches_lists_and_a_folder(monkeypatch):
    async with opened(
        monkeypatch, tenant=[*tenant_objects(), card_report("dpu-host-1", "0C:42:A1:00:00:01"), WEBHOOK]
    ) as stage:
        await stage.start()
        await stage.settled()
        watches = stage.session.watches.tenant
        watches.want(tuple(TenantKey))
        watches.want_card_macs()
        observed = await snapshot.tenant_cluster(stage.tenant, namespace=TENANT_NAMESPACE, card_macs=True)
        await stage.until(lambda: watches.settled and watches.cluster(observed.credential).card_macs)
        watched = watches.cluster(observed.credential)
        loaded = folder.tenant_cluster(stage.tenant.objects, namespace=TENANT_NAMESPACE)
        assert observed.card_macs == {"dpu-host-1": {"0c:42:a1:00:00:01"}}
        for field in ("objects", "nodes", "nodes_visibility", "card_macs"):
            assert getattr(watched, field) == getattr(observed, field) == getattr(loaded, field), field


async def test_infra_is_the_same_by_watches_and_from_a_folder(monkeypatch):
    async with opened(monkeypatch) as stage:
        elsewhere = foreign("ConfigMap", "unrelated")
        stage.infra.put(elsewhere | {"metadata": {**elsewhere["metadata"], "namespace": "elsewhere"}})
        await stage.start()
        await stage.settled()
        stage.session.watches._watch_namespace(GATE_KINDS, GATE_SELECTOR)
        await stage.until(lambda: stage.session.watches.namespace.settled)
        watched = await stage.session.watches.infra_cluster()
        loaded = folder.infra_cluster(watched.config, stage.infra.objects, images={"agent": AGENT}, now=stage.now)
        for field in {field.name for field in dataclasses.fields(watched)} - ONLY_OPERATORS_KNOW:
            assert getattr(watched, field) == getattr(loaded, field), field


async def test_unrequested_objects_are_unseen():
    infra = await snapshot.infra_cluster(ApiServer(example_infra()), example_config())
    assert infra.pool.object is not None
    assert infra.env_overrides.visibility is Visibility.ABSENT
    assert infra.disruption_policy.visibility is infra.pods_visibility is Visibility.UNSEEN
    assert not infra.live_complete

"""The operator handles a CRD that is installed late, or deleted and reinstalled, without a restart."""

import dataclasses

from tests.cluster import health
from tools import yamlfiles
from tools.lab.cluster.openshift import wait_established
from tools.lab.stage import CHARTS, CONFIG, config
from tools.programs.ports import free_port
from tools.programs.waiting import eventually

CRD = "apiextensions.k8s.io/v1/CustomResourceDefinition"


def test_readiness_follows_the_crd(idle):
    admin, probe = idle.lab.infra.admin, f"127.0.0.1:{free_port()}"
    crd = yamlfiles.everything(next((CHARTS / "crd").glob("*.yaml")))[0]
    name = crd["metadata"]["name"]
    stage = dataclasses.replace(idle, options=("--liveness", f"http://{probe}/healthz"))

    def ready():
        return health.http_get(f"http://{probe}/readyz")[0] == 200

    def gone():
        admin.delete(CRD, name)
        eventually(lambda: admin.find(CRD, name) is None, "the CRD to be gone", timeout=60)

    def back():
        admin.apply(crd)
        wait_established(admin, {name})

    try:
        gone()
        process = stage.process.start()
        eventually(
            lambda: health.http_get(f"http://{probe}/healthz")[0] == 200, "the liveness probe to pass", timeout=30
        )
        stage.wait(lambda: "install the CRD" in stage.process.text(), "the operator to report the missing CRD")
        assert not ready()
        for _ in range(2):
            back()
            stage.wait(ready, "the readiness probe to pass", timeout=30)
            admin.create(config())
            stage.wait(stage.conditions, "the resource to have conditions", timeout=30)
            health.clean(stage)
            gone()
            stage.wait(lambda: not ready(), "the operator to report that it serves nothing", timeout=30)
        assert process.alive()
    finally:
        back()
        if stage.process.alive():
            stage.process.terminate()
    assert admin.list(CONFIG) == []

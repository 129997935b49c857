"""Earlier releases from the repository's history, and DPUs that notice a reboot under a loaded host."""

import contextlib
import datetime as dt
import shlex
import subprocess
import threading
from dataclasses import dataclass
from pathlib import Path

import pytest

from dpu_shared.node_report import BOOT_ID
from tests.cluster.agent_reports import report
from tests.cluster.host_drains import SHOP
from tools.lab.cluster.client import ApiError, name_of
from tools.lab.realnode import PROGRAM, python_path
from tools.programs import directories

COMMITS = {"0.4.0": "66e494c1", "0.3.0": "f1ca25a5", "0.2.0": "bebc1074", "59f2e87": "59f2e87", "156ae1e": "156ae1e"}


@dataclass(frozen=True)
class Release:
    """The files of an earlier release. It runs with this checkout's libraries, whose versions are the same."""

    folder: Path
    operator = "registry.example.com/dpu/dpu-operator@sha256:" + "01" * 32
    agent = "registry.example.com/dpu/dpu-agent@sha256:" + "01" * 32

    @classmethod
    def unpack(cls, name, folder):
        archive = ["git", "-C", directories.REPOSITORY, "archive", COMMITS[name]]
        files = subprocess.run(archive, capture_output=True, check=False)
        if files.returncode:
            pytest.skip(f"this clone lacks the history of release {name}")
        folder.mkdir()
        subprocess.run(["tar", "-xC", folder], input=files.stdout, check=True)
        return cls(folder)

    @property
    def command(self):
        """Its `dpu-operator`, for a shell."""
        return shlex.join(["env", f"PYTHONPATH={python_path(self.folder)}", *PROGRAM])

    def install(self, site):
        site.node.releases[self.operator] = self.folder
        images = f"images.operator={self.operator},images.agent={self.agent}"
        site.helm.release("install", "--set", images, chart=self.folder / "charts/dpu-network-operator")


class Agents:
    """Reports Ready after each boot of a DPU, and records the workloads that were on its host during the reboot.

    A drained host stays cordoned until that report, so no pod can have arrived since.
    """

    def __init__(self, stage):
        self._stage = stage
        self._stop = threading.Event()
        self._thread = threading.Thread(target=self._run)
        self.reboots = []
        """The DPU and its host's workloads, for each reboot."""
        self.report_boot_times = False
        """Whether the operator can detect which pods are older than a DPU's boot. `recreatePods` needs that."""

    def __enter__(self):
        self._thread.start()
        return self

    def __exit__(self, *_):
        self._stop.set()
        self._thread.join()

    def _run(self):
        boots, lab = {}, self._stage.lab
        while not self._stop.wait(0.2):
            for node in lab.infra.admin.list("v1/Node", labels="network.operator.openshift.io/dpu"):
                dpu, notes = name_of(node), node["metadata"]["annotations"]
                boot = node.get("status", {}).get("nodeInfo", {}).get("bootID")
                if boots.setdefault(dpu, boot) != boot:
                    on_host = f"spec.nodeName={notes.get('dpu.openshift.io/tenant-node')}"
                    self.reboots.append(
                        (dpu, [name_of(pod) for pod in lab.tenant.admin.list("v1/Pod", SHOP, fields=on_host)])
                    )
                    boots[dpu] = boot
                if boot and notes.get(BOOT_ID) != boot:
                    boot_time = dt.datetime.now(dt.UTC) if self.report_boot_times else None
                    with contextlib.suppress(ApiError):  # the resource or the Node has been deleted
                        report(self._stage, dpu, boot_time=boot_time)

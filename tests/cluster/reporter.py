"""The agent's real reporter on a simulated DPU, with the credentials of that DPU's kubelet."""

import asyncio
import contextlib
import threading

from dpu_agent.report.node_reporter import NodeReporter, WriteIntervals
from dpu_shared import node_report
from tools.lab.cluster.client import annotations_of


@contextlib.contextmanager
def reporting(infra, dpu, root):
    """Repeat the report that the DPU's Node has, and relay the certificate requests below `root`."""
    kubeconfig = root / "var/lib/kubelet/kubeconfig"
    kubeconfig.parent.mkdir(parents=True, exist_ok=True)
    kubeconfig.write_text(infra.access(f"system:node:{dpu}", ("system:nodes",)).kubeconfig())
    reporter = NodeReporter(root, pacing=WriteIntervals(heartbeat=5, spacing=0.5, poll=0.5))
    report, stopped = node_report.parse(annotations_of(infra.admin.get("v1/Node", dpu))), threading.Event()

    async def run():
        task = asyncio.create_task(reporter.run())
        while not await asyncio.to_thread(stopped.wait, 0.5):
            reporter.submit(report)
        task.cancel()

    thread = threading.Thread(target=asyncio.run, args=(run(),))
    thread.start()
    try:
        yield
    finally:
        stopped.set()
        thread.join()

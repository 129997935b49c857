"""`dpu-agent run`: the service."""

import argparse
import asyncio
import gc
import logging
import os
import random
import sys
import time
from functools import partial

from dpu_agent.api import address
from dpu_agent.commands import local_http
from dpu_agent.commands.wiring import Pipeline, resolve_root
from dpu_agent.dpu import real
from dpu_agent.dpu.firmware import FirmwareTools
from dpu_agent.loop import memory
from dpu_agent.loop.daemon import Daemon
from dpu_agent.loop.reconciler import DpuReconciler
from dpu_agent.loop.retries import Retries
from dpu_agent.output import logs
from dpu_agent.paths import Paths
from dpu_agent.report.node_reporter import NodeReporter
from dpu_agent.report.tenant_api import TenantApiWatch


def main(arguments: argparse.Namespace) -> int:
    """Run until SIGTERM, leaving the machine's configuration in place. Return 0 after a clean shutdown."""
    gc.enable()  # see `cli.command`
    memory.use_single_arena()
    logs.configure(style=arguments.log_format, debug=arguments.debug)
    where = address.parse(arguments.listen, arguments.socket)
    root = resolve_root(arguments)
    machine = real.machine(root)
    real.load()

    tenant = TenantApiWatch(root)
    tenant.start()
    reporter = NodeReporter(root, kubeconfig=arguments.kubelet_kubeconfig or "", tenant=tenant)
    reconciler = DpuReconciler(
        root=root,
        machine=machine,
        pipeline=Pipeline(),
        retries=Retries(random.random),
        clock=time.monotonic,
        drained=lambda: reporter.host_drained,
    )
    tools = FirmwareTools(Paths(root))
    daemon = Daemon(reconciler=reconciler, machine=machine, reporter=reporter, read_settings=tools.read)
    idle = asyncio.run(daemon.run(partial(local_http.serve, where, daemon, daemon.settled)))
    tools.close()
    if not idle:
        # A call that is stuck in a library cannot be interrupted, and could block the interpreter's shutdown.
        logging.shutdown()
        sys.stdout.flush()
        os._exit(0)
    return 0

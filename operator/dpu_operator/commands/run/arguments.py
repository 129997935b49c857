"""The command line of `dpu-operator run`."""

import argparse

from dpu_operator.commands.common.arguments import (
    Commands,
    add_command,
    add_host_configuration,
    add_infra_cluster,
    bind,
)
from dpu_operator.commands.run.options import RunOptions

_CERTIFICATE = "/var/run/secrets/dpu-network-operator/metrics"
"""The directory where the Deployment mounts the metrics certificate."""

_EPILOG = """\
environment:
  RELATED_IMAGE_AGENT       the agent's image for the DPUs, by digest
  RELATED_IMAGE_OVNKUBE     an ovnkube image to use for every tenant (default: found by the tenant's version)
  TENANT_MEMORY_BUDGET_MIB  memory limit for the objects of one tenant (default: 32)
  OPERATOR_CONDITION_NAME   set by OLM: the object in which the operator reports whether it can be upgraded

examples:
  dpu-operator run --log-format json                     in the cluster, with the pod's own ServiceAccount
  dpu-operator run --infra-kubeconfig infra.kubeconfig   outside the cluster
"""


def add(commands: Commands) -> None:
    command = add_command(
        commands,
        "run",
        summary="run the operator itself, as its pod does",
        description="Reconcile every OVNKubeConfig of the infra cluster, until SIGTERM. If another operator is\n"
        "already the leader, wait until it stops.",
        epilog=_EPILOG,
    )
    add_infra_cluster(command)
    add_host_configuration(command)
    command.add_argument("--log-format", choices=("text", "json"), default="text", help="the log format; default: text")
    command.add_argument("--verbose", action="store_true", help="enable debug logging")
    command.add_argument(
        "--liveness",
        metavar="URL",
        help="serve liveness probes at URL (e.g. http://0.0.0.0:8080/healthz), and readiness probes at /readyz",
    )
    command.add_argument(
        "--metrics", metavar="HOST:PORT", type=_address, help="serve Prometheus metrics at https://HOST:PORT/metrics"
    )
    command.add_argument(
        "--metrics-certificate", metavar="DIR", default=_CERTIFICATE,
        help="directory with tls.crt and tls.key; metrics are served once both exist. Default: %(default)s",
    )  # fmt: skip
    bind(command, RunOptions, _run)


def _address(text: str) -> tuple[str, int]:
    host, _, port = text.rpartition(":")
    if not host or not port.isdigit() or not 0 < int(port) < 65536:
        raise argparse.ArgumentTypeError(f"{text!r} is not a valid address: use HOST:PORT, such as 0.0.0.0:8443")
    return host.strip("[]"), int(port)


def _run(options: RunOptions) -> int:
    from dpu_operator.commands.run import run  # noqa: PLC0415

    return run.main(options)

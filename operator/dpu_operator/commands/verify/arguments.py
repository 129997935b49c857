"""The command line of `dpu-operator verify`."""

from dpu_operator.commands.common.arguments import (
    Commands,
    add_command,
    add_output,
    add_resource,
    bind,
    completes,
    duration,
    label,
    node_name,
)
from dpu_operator.commands.verify.options import VerifyOptions

_EPILOG = """\
It starts unprivileged pods on the host, on an ordinary worker and on another host, in a temporary namespace of the
tenant. They use the tenant's own ovnkube image, and two virtual functions of the host. The checks are:

  pods        pods on the host start and get an address
  worker      TCP to a pod on the ordinary worker
  other host  TCP to a pod on another host with a DPU, if there is one
  ClusterIP   TCP to a Service
  DNS         the Service's name resolves
  NodePort    TCP from the worker to a NodePort at the host's address
  existing    the same for up to three existing Services; the connection is closed without sending data
  MTU         packets of the pods' full MTU reach the worker and return
  offload     the DPU has offloaded the flows of a pod; if not, that is a warning

Each line is `ok`, `failed` with the likely cause, `warning`, `skipped` or `unknown`. The namespace is deleted at the
end, also after Ctrl-C.

exit codes: 0 no check failed; 1 an error; 3 a check failed; 130 interrupted

examples:
  dpu-operator verify dpu-host-0 --tenant-kubeconfig tenant-admin.kubeconfig
  dpu-operator verify dpu-host-0 dpu-host-1 --tenant-context tenant-1 -o json
"""


def add(commands: Commands) -> None:
    command = add_command(
        commands,
        "verify",
        summary="test a host's network with real traffic",
        description="Send real traffic from short-lived pods on a host, and report whether its DPU offloads it.",
        epilog=_EPILOG,
    )
    hosts = command.add_argument("hosts", metavar="HOST", nargs="+", type=node_name, help="a node of the tenant")
    completes(hosts, "hosts")
    add_resource(command, released_names=True)
    command.add_argument(
        "--timeout", metavar="DURATION", type=duration,
        help="how long to wait for a pod to start, such as 90s or 5m; default: 2m",
    )  # fmt: skip
    command.add_argument(
        "--label", metavar="KEY=VALUE", type=label, action="append", default=[],
        help="a label for the namespace and all objects in it, if a policy requires one; can be repeated",
    )  # fmt: skip
    add_output(command, "text", "json")
    bind(command, VerifyOptions, _run)


def _run(options: VerifyOptions) -> int:
    from dpu_operator.commands.verify import verify  # noqa: PLC0415

    return verify.main(options)

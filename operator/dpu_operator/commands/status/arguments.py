"""The command line of `dpu-operator status` and `explain`, which show how the DPUs are."""

import argparse
import os
from collections.abc import Iterator
from contextlib import contextmanager

from dpu_operator.commands.common.arguments import given, infra_kubeconfig, tenant
from dpu_shared.help_text import HelpFormatter

_STATUS_EPILOG = """\
What keeps a whole tenant from working is said first, on standard error. The tenants follow by name, each as soon as it is
known, and those that do not answer come last. The exit code is 3 where a tenant or a DPU is not well. As a plugin of kubectl
it is `kubectl dpu status`.

examples:
  dpu-operator status --unwell -o wide                       which DPUs need somebody, and why
  dpu-operator status --tenant tenant-1 -w
  dpu-operator status -o json | jq -r '.dpus[] | select(.ok | not) | .dpu'
"""


_EXPLAIN_EPILOG = """\
The exit code is 3 where something is wrong.

examples:
  dpu-operator explain dpu-host-1                            a host without network, by its name in the tenant
  dpu-operator explain dpu-1 -o json
"""


def add(commands: "argparse._SubParsersAction[argparse.ArgumentParser]") -> None:
    """Add both commands."""
    _status(commands)
    _explain(commands)


def _status(commands: "argparse._SubParsersAction[argparse.ArgumentParser]") -> None:
    status = commands.add_parser(
        "status",
        help="show every DPU in a line, and what is wrong with it",
        description="Show every DPU of the cluster in a line: its host, its agent, its ovnkube-node, and what is wrong. It only\n"
        "reads, in infra by your kubeconfig, and in the tenants by the operator's.",
        epilog=_STATUS_EPILOG,
        formatter_class=HelpFormatter,
    )
    infra_kubeconfig(status)
    tenant(status, "only the DPUs of that namespace or OVNKubeConfig")
    status.add_argument("--unwell", action="store_true", help="only the DPUs with which something is wrong")
    status.add_argument("-w", "--watch", action="store_true", help="go on, and print each DPU that has changed")
    status.add_argument(
        "-o", "--output", choices=("text", "wide", "json", "yaml"), default="text", help="default: text"
    )
    status.set_defaults(action=_do_status)


def _explain(commands: "argparse._SubParsersAction[argparse.ArgumentParser]") -> None:
    explain = commands.add_parser(
        "explain",
        help="say why a DPU does not serve its host, and what mends it",
        description="Go from a DPU to its host, link by link, and name the first that is broken, with what mends it. It only reads.",
        epilog=_EXPLAIN_EPILOG,
        formatter_class=HelpFormatter,
    )
    explain.add_argument("node", metavar="NODE", type=given, help="the DPU, or its host in the tenant")
    infra_kubeconfig(explain)
    explain.add_argument("-o", "--output", choices=("text", "json"), default="text", help="default: text")
    explain.set_defaults(action=_do_explain)


def _do_status(arguments: argparse.Namespace) -> int:
    with _without_system_authorities():
        from dpu_operator.commands.status import status  # noqa: PLC0415

    return status.main(arguments)


def _do_explain(arguments: argparse.Namespace) -> int:
    with _without_system_authorities():
        from dpu_operator.commands.status import explain  # noqa: PLC0415

    return explain.main(arguments)


@contextmanager
def _without_system_authorities() -> Iterator[None]:
    """Imports without reading all CAs of the system, which takes a tenth of the time until the first line.

    aiohttp reads them as soon as it is imported, for connections without a TLS context. Each of ours has its own, made later.
    """
    before = {name: os.environ.get(name) for name in ("SSL_CERT_FILE", "SSL_CERT_DIR")}
    os.environ |= dict.fromkeys(before, os.devnull)
    try:
        yield
    finally:
        for name, value in before.items():
            if value is None:
                del os.environ[name]
            else:
                os.environ[name] = value

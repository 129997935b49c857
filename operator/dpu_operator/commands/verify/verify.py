"""The entry point of `dpu-operator verify`."""

import asyncio
import signal
import sys

from dpu_operator.commands.common import resource
from dpu_operator.commands.common.access import infra_access, tenant_access
from dpu_operator.commands.verify.options import VerifyOptions
from dpu_operator.hosts.verify import probe_objects
from dpu_operator.hosts.verify.verifier import PERMISSIONS, Verifier
from dpu_operator.kube.access import Access
from dpu_operator.kube.client import Cluster
from dpu_operator.kube.user_errors import user_errors
from dpu_operator.model.checks import CheckLine, CheckResult
from dpu_operator.model.kinds import Obj
from dpu_operator.model.spec import ResourceSpec
from dpu_operator.observe import snapshot
from dpu_shared import console


def has_passed(lines: list[CheckLine]) -> bool:
    return all(line.result is not CheckResult.FAILED for line in lines)


def main(options: VerifyOptions) -> int:
    """Verify each host in turn. Return 3 if a check has failed."""
    tenant = tenant_access(options)
    config = resource.find(options, tenant)
    infra = infra_access(options)
    try:
        results = asyncio.run(_verify_all(infra, tenant, config, options))
    except asyncio.CancelledError:
        return 128 + signal.SIGTERM
    passed = all(map(has_passed, results.values()))
    if options.output == "json":
        hosts = [
            {"name": host, "ok": has_passed(lines), "checks": list(map(_as_json, lines))}
            for host, lines in results.items()
        ]
        console.show_json({"ok": passed, "hosts": hosts})
    return 0 if passed else 3


def _as_json(line: CheckLine) -> dict[str, str]:
    return {"check": line.name, "outcome": line.result, "message": line.message}


async def _verify_all(infra: Access, tenant: Access, config: Obj, options: VerifyOptions) -> dict[str, list[CheckLine]]:
    if task := asyncio.current_task():
        # Like Ctrl-C, SIGTERM cancels this task, which then deletes the temporary namespace.
        asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, task.cancel)
    results = {}
    async with Cluster(infra) as infra_client, Cluster(tenant) as tenant_client:
        verifier = await _read_clusters(infra_client, tenant_client, config, options)
        for host in options.hosts:
            probe_objects.choose(verifier.tenant, host)  # reject a misspelled name before any pod is created
        for host in dict.fromkeys(options.hosts):
            if sys.stderr.isatty():
                console.warn(f"Sending traffic from pods on {host} …")
            results[host] = await verifier.verify(host)
            if options.output == "text":
                console.show(*(f"{each.result:<8} {host}  {each.name:<11} {each.message}" for each in results[host]))
    return results


async def _read_clusters(
    infra_client: Cluster, tenant_client: Cluster, config: Obj, options: VerifyOptions
) -> Verifier:
    with user_errors(infra_client.access, "list nodes and ovnkubeconfigs"):
        infra = await snapshot.infra_cluster(infra_client, config)
    with user_errors(tenant_client.access, PERMISSIONS, which="tenant"):
        namespace = ResourceSpec.of(config).tenant_namespace
        tenant = await snapshot.tenant_cluster(tenant_client, namespace=namespace, card_macs=True)
    snapshot.require_tenant(tenant, infra)
    return Verifier(
        infra_client, tenant_client, infra, tenant, options.timeout or probe_objects.START_SECONDS, dict(options.label)
    )

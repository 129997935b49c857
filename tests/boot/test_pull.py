"""dpu-agent-image pulls as the cluster's nodes do: with the kubelet's pull secret, through the cluster's proxy."""

import asyncio
import base64

from tests.boot.script_sandbox import push
from tools.images.registry_server import PASSWORD, USER, Proxy, locked_registry, pull_secret
from tools.lab.cluster.pki import Authority

HOST = "registry.example"
"""This name does not resolve, so it is reachable only through the proxy."""
AS_SYSTEMD = """\
unit=/etc/systemd/system/dpu-agent-image.service
set -a
for file in $(sed -n 's/^EnvironmentFile=-\\?//p' $unit); do . "$file"; done
exec $(sed -n 's/^ExecStart=//p' $unit)
"""


async def test_pull_uses_pull_secret_and_cluster_proxy(machine, tmp_path_factory):
    authority = Authority.make("registry")
    with locked_registry(tmp_path_factory.mktemp("locked"), authority) as registry:
        place = f"{HOST}:{registry.port}"
        image = push(registry, "one", 'echo "one: $*"').replace(registry.host, place)
        login = pull_secret({place: (USER, PASSWORD)})["data"][".dockerconfigjson"]
        machine.write("/var/lib/kubelet/config.json", base64.b64decode(login).decode())
        machine.write(f"/etc/containers/certs.d/{place}/ca.crt", authority.cert)
        machine.write("/etc/dpu-network-operator/agent-image.env", f"DPU_AGENT_IMAGE={image}\n")
        async with Proxy().running() as proxy:
            machine.write("/etc/mco/proxy.env", f"HTTPS_PROXY=http://127.0.0.1:{proxy.port}\nNO_PROXY=localhost\n")
            result = await asyncio.to_thread(machine.run, "sh", "-c", AS_SYSTEMD)
    assert (result.code, result.out) == (0, f"The agent of {image} is in place.\n"), result.err
    assert set(proxy.seen) == {f"CONNECT {place} HTTP/1.1"}

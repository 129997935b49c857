"""Tests for the DPU's check of the tenant's API server: name resolution, timeout, certificate and clock offset."""

import asyncio
import base64
import contextlib
import datetime as dt
import logging
import os
import socket
import subprocess
import sys
from email.utils import format_datetime
from unittest.mock import Mock

import pytest
import yaml

from dpu_agent.paths import Paths
from dpu_agent.report import tenant_api
from dpu_agent.report.tenant_api import NotCheckedError, TenantApiWatch
from tests.wire.client_settings import TOKEN
from tests.wire.scripted_server import hang
from tools.lab.cluster.kubeconfig import Access
from tools.programs import workstation
from tools.programs.waiting import until

BEHIND = dt.timedelta(minutes=5)
KUBELET = """
import os, subprocess, sys
root, source, volume = sys.argv[1:]
subprocess.run(["mount", "-t", "tmpfs", "tmpfs", volume], check=True)
subprocess.run(["cp", "-a", f"{source}/.", volume], check=True)
os.chroot(root)
print("mounted", flush=True)
sys.stdin.read()
"""


def mount_point(root, pod="one", volume="tenant-kubeconfig"):
    folder = root / "var/lib/kubelet/pods" / pod / "volumes/kubernetes.io~secret" / volume
    folder.mkdir(parents=True)
    return folder


def mounted(root, pod, volume, **files):
    """Write a pod's Secret volume as the kubelet mounts it, with two levels of symlinks."""
    folder = mount_point(root, pod, volume)
    (folder / "..2026").mkdir()
    (folder / "..data").symlink_to("..2026")
    for name, text in files.items():
        file = name.replace("_", ".")
        (folder / "..2026" / file).write_text(text)
        (folder / file).symlink_to(f"..data/{file}")
    return folder


def kubeconfig(server, authority):
    return Access(server, authority, token=TOKEN).kubeconfig()


async def probe_tenant(root):
    return await asyncio.to_thread(tenant_api.check, Paths(root, sys=root / "sys"))


@contextlib.contextmanager
def encapsulated_kubelet(root, source):
    """Run a process that mounts a volume with the files of `source` in its own mount namespace. Yield its pid."""
    workstation.require({"mount": "mount"})
    volume = mount_point(root)
    command = [*workstation.unshare("--mount"), sys.executable, "-c", KUBELET, root, source, volume]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        assert process.stdout.readline() == "mounted\n"
        assert list(volume.iterdir()) == []
        yield process.pid


def put_in_unit(root, unit, *pids, cgroups="fs/cgroup"):
    folder = root / "sys" / cgroups / "system.slice" / unit
    folder.mkdir(parents=True)
    (folder / "cgroup.procs").write_text("".join(f"{pid}\n" for pid in pids))


async def version(exchange):
    """Respond with a Date header that is behind our clock."""
    then = format_datetime(dt.datetime.now(dt.UTC) - BEHIND, usegmt=True)
    await exchange.respond(200, {"gitVersion": "v1.35.0"}, {"Date": then})


@pytest.fixture
def root(tmp_path, server, certificates):
    mounted(
        tmp_path,
        "one",
        "tenant-kubeconfig",
        config=kubeconfig(f"https://localhost:{server.port}", certificates.authority.cert),
    )
    return tmp_path


async def test_check_reads_the_clock_and_sends_no_credential(server, root):
    server.on_list.append(version)
    found = await probe_tenant(root)
    assert found is not None
    assert found.problem == ""
    assert found.clock_offset is not None
    assert abs(found.clock_offset - BEHIND.total_seconds()) < 30
    (request,) = server.requests
    assert (request.method, request.path) == ("GET", "/version")
    assert "authorization" not in request.headers


async def test_bootstrap_secret_is_used_with_node_identity(server, certificates, tmp_path):
    server.on_list.append(version)
    mounted(
        tmp_path,
        "two",
        "tenant-bootstrap",
        server=f"https://localhost:{server.port}\n",
        ca_crt=certificates.authority.cert,
    )
    found = await probe_tenant(tmp_path)
    assert found is not None
    assert found.problem == ""


async def test_wrong_ca_is_reported(server, certificates, tmp_path):
    mounted(
        tmp_path,
        "one",
        "tenant-kubeconfig",
        config=kubeconfig(f"https://localhost:{server.port}", certificates.other.cert),
    )
    found = await probe_tenant(tmp_path)
    assert found is not None
    assert f"The API server localhost:{server.port} is not trusted: " in found.problem


async def test_dns_failure_is_reported(root, monkeypatch):
    def unknown(*_, **__):
        raise socket.gaierror(socket.EAI_NONAME, "Name or service not known")

    monkeypatch.setattr(socket, "getaddrinfo", unknown)
    found = await probe_tenant(root)
    assert found is not None
    assert found.problem.endswith("cannot be used: Name or service not known.")


async def test_timeout_is_reported(server, root, monkeypatch):
    monkeypatch.setattr(tenant_api, "TIMEOUT", 0.5)
    server.on_list.append(hang)
    found = await probe_tenant(root)
    assert found is not None
    assert found.problem.endswith("cannot be used: it did not respond in time.")


async def test_no_request_without_a_tenant_kubeconfig(server, tmp_path):
    assert await probe_tenant(tmp_path) is None
    mounted(tmp_path, "one", "something-else", config="x")
    assert await probe_tenant(tmp_path) is None
    assert server.requests == []


async def test_invalid_kubeconfig_is_not_checked(tmp_path):
    mounted(tmp_path, "one", "tenant-kubeconfig", config=f"token: {TOKEN}: [")
    with pytest.raises(NotCheckedError, match="is not valid") as raised:
        await probe_tenant(tmp_path)
    assert TOKEN not in str(raised.value)


async def test_server_behind_a_proxy_is_not_checked(server, certificates, tmp_path):
    config = yaml.safe_load(kubeconfig(f"https://localhost:{server.port}", certificates.authority.cert))
    config["clusters"][0]["cluster"]["proxy-url"] = f"http://localhost:{server.port}"
    mounted(tmp_path, "one", "tenant-kubeconfig", config=yaml.safe_dump(config))
    with pytest.raises(NotCheckedError, match="proxy-url"):
        await probe_tenant(tmp_path)
    assert server.accepted == 0


async def test_unreadable_file_is_named(tmp_path):
    mounted(tmp_path, "one", "tenant-bootstrap", server="https://localhost:1")
    with pytest.raises(NotCheckedError, match=r"tenant-bootstrap/ca\.crt cannot be read: No such file"):
        await probe_tenant(tmp_path)


@pytest.mark.parametrize("cgroups", ["fs/cgroup", "fs/cgroup/systemd"], ids=["cgroups v2", "cgroups v1"])
async def test_kubeconfig_is_read_in_the_kubelets_mount_namespace(server, certificates, tmp_path, cgroups):
    server.on_list.append(version)
    config = kubeconfig(f"https://localhost:{server.port}", certificates.authority.cert)
    source, root = mounted(tmp_path, "one", "tenant-kubeconfig", config=config), tmp_path / "machine"
    with encapsulated_kubelet(root, source) as pid:
        exited, outside = 2**22 + 1, os.getpid()  # no pid is greater than 2**22
        put_in_unit(root, "kubelet.service", exited, outside, pid, cgroups=cgroups)
        found = await probe_tenant(root)
    assert found is not None
    assert (found.problem, bool(found.clock_offset)) == ("", True)


async def test_mounts_of_other_units_are_not_read(tmp_path):
    source, root = mounted(tmp_path, "one", "tenant-kubeconfig", config="x"), tmp_path / "machine"
    with encapsulated_kubelet(root, source) as pid:
        put_in_unit(root, "other.service", pid)
        with pytest.raises(NotCheckedError, match="tenant-kubeconfig is empty"):
            await probe_tenant(root)


async def test_reason_for_no_check_is_logged_once(tmp_path, caplog, monkeypatch):
    caplog.set_level(logging.INFO)
    mount_point(tmp_path)
    monkeypatch.setattr(tenant_api, "check", check := Mock(wraps=tenant_api.check))
    watch = TenantApiWatch(tmp_path, first=0, period=0.01)
    watch.start()
    await until(lambda: check.call_count > 2)
    watch.stop()
    (message,) = caplog.messages
    assert message.startswith("The tenant's API server is not checked. The volume /var/lib/kubelet/pods/one/")
    assert watch.newest is None


async def test_newest_pods_kubeconfig_is_used(server, root):
    server.on_list.append(version)
    old = mounted(root, "old", "tenant-kubeconfig", config="of a pod that is going")
    os.utime(old, (1, 1))
    found = await probe_tenant(root)
    assert found is not None
    assert found.problem == ""
    assert [request.path for request in server.requests] == ["/version"]


async def test_check_notices_a_recovery_and_a_later_failure(server, root):
    server.on_list.append(version)
    watch = TenantApiWatch(root, first=0, period=0.05)
    server.hang_up = True
    watch.start()
    await until(lambda: server.accepted > 2)
    assert watch.newest is not None
    assert watch.newest.problem
    server.hang_up = False
    await until(lambda: watch.newest is not None and not watch.newest.problem)
    server.hang_up = True
    await until(lambda: watch.newest.problem)
    watch.stop()


def test_base64_with_line_breaks_is_accepted(tmp_path, certificates):
    text = kubeconfig("https://localhost:1", certificates.authority.cert)
    plain = base64.b64encode(certificates.authority.cert.encode()).decode()
    assert plain in text
    mounted(tmp_path, "one", "tenant-kubeconfig", config=text.replace(plain, plain[:76] + "\\n" + plain[76:]))
    found = tenant_api.check(Paths(tmp_path))
    assert found is not None
    assert "localhost:1 cannot be used" in found.problem

"""Tests for the DPU's check of the tenant's API server: name resolution, timeout, certificate and clock offset."""

import asyncio
import base64
import datetime as dt
import os
import socket
from email.utils import format_datetime

import pytest

from dpu_agent.report import tenant_api
from dpu_agent.report.tenant_api import TenantApiWatch
from tests.wire.conftest import TOKEN
from tests.wire.server import hang
from tools.lab.cluster.kubeconfig import Access
from tools.programs.waiting import until

BEHIND = dt.timedelta(minutes=5)


def mounted(root, pod, volume, **files):
    """Write a pod's Secret volume as the kubelet mounts it, with two levels of symlinks."""
    folder = root / "var/lib/kubelet/pods" / pod / "volumes/kubernetes.io~secret" / volume
    (folder / "..2026").mkdir(parents=True)
    (folder / "..data").symlink_to("..2026")
    for name, text in files.items():
        file = name.replace("_", ".")
        (folder / "..2026" / file).write_text(text)
        (folder / file).symlink_to(f"..data/{file}")
    return folder


def kubeconfig(server, authority):
    return Access(server, authority, token=TOKEN).kubeconfig()


async def probe_tenant(root):
    return await asyncio.to_thread(tenant_api.check, root)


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
    mounted(tmp_path, "two", "tenant-kubeconfig", config="no kubeconfig")
    assert await probe_tenant(tmp_path) is None
    assert server.requests == []


async def test_newest_pods_kubeconfig_is_used(server, root):
    server.on_list.append(version)
    old = mounted(root, "old", "tenant-kubeconfig", config="of a pod that is going")
    os.utime(old, (1, 1))
    assert await probe_tenant(root) is not None


async def test_check_is_retried_quickly_only_after_a_failure(server, root):
    server.on_list.append(version)
    watch = TenantApiWatch(root, first=0, period=3600, retry_period=0.05)
    server.hang_up = True
    watch.start()
    await until(lambda: server.accepted > 2)
    assert watch.newest is not None
    assert watch.newest.problem
    server.hang_up = False
    await until(lambda: watch.newest is not None and not watch.newest.problem)
    accepted = server.accepted
    await asyncio.sleep(0.3)
    assert server.accepted == accepted
    watch.stop()


def test_base64_with_line_breaks_is_accepted(tmp_path, certificates):
    text = kubeconfig("https://localhost:1", certificates.authority.cert)
    plain = base64.b64encode(certificates.authority.cert.encode()).decode()
    assert plain in text
    mounted(tmp_path, "one", "tenant-kubeconfig", config=text.replace(plain, plain[:76] + "\\n" + plain[76:]))
    found = tenant_api.check(tmp_path)
    assert found is not None
    assert "localhost:1 cannot be used" in found.problem

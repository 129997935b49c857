"""The dpu-agent launcher: the environment that it gives the agent, and its error messages."""

import pytest

from tests.boot.script_sandbox import Machine


@pytest.fixture(scope="module")
def machine(tmp_path_factory, registry, agents):
    """A machine whose fake agent runs its first argument as a shell command."""
    made = Machine(tmp_path_factory.mktemp("machine"))
    try:
        made.trust(registry.host)
        agent = agents("shell", '[ "$1" = --version ] || exec sh -c "$1"')
        assert made.run("dpu-agent-image", env={"DPU_AGENT_IMAGE": agent}).code == 0
        yield made
    finally:
        made.stop()


def test_agent_sees_host_and_image_files(machine):
    machine.write("/run/mark", "of /run\n")
    machine.write("/etc/mark", "of the machine\n")
    result = machine.run("dpu-agent", "cat /run/mark /host/etc/mark /host/run/mark; ls /opt/app/bin")
    assert result.out.splitlines() == ["of /run", "of the machine", "of /run", "dpu-agent"]
    assert machine.run("dpu-agent", "ls /sys/class/net").out == machine.sh("ls /sys/class/net")


def test_image_is_read_only_and_host_is_writable(machine):
    assert "Read-only file system" in machine.run("dpu-agent", "touch /opt/app/x").err
    assert machine.run("dpu-agent", "touch /tmp/x /host/var/lib/x && exit 3").code == 3
    machine.sh("test -e /var/lib/x && test ! -e /tmp/x")


def test_mounts_do_not_leak(machine):
    before = machine.sh("cat /proc/self/mounts")
    machine.run("dpu-agent", "ls /host")
    assert machine.sh("cat /proc/self/mounts") == before


def test_missing_agent_error_points_to_journal(machine):
    machine.sh("mv /var/lib/dpu-network-operator /var/lib/elsewhere")
    result = machine.run("dpu-agent", "status")
    machine.sh("mv /var/lib/elsewhere /var/lib/dpu-network-operator")
    assert result.code == 1
    assert result.err == (
        "error: The agent is not on this machine yet. See why: journalctl -u dpu-agent-image.service\n"
    )


def test_non_root_error_suggests_sudo(machine):
    machine.stub("id", "echo 1000")
    result = machine.run("dpu-agent", "status")
    machine.sh("rm /stubs/id")
    assert result.code == 1
    assert result.err.endswith("must run as root. Use: sudo dpu-agent status\n")


def test_works_by_relative_path_or_symlink(machine):
    machine.sh("ln -s /usr/local/bin/dpu-agent /usr/bin/another")
    assert machine.run("sh", "-c", "cd /usr/local/bin && ./dpu-agent 'echo yes'").out == "yes\n"
    assert machine.run("another", "echo yes").out == "yes\n"


def test_agent_uses_current_resolver_files(machine):
    """OpenShift's kubelet reaches the API server by a name that only the node's resolver knows."""
    for address in ("192.0.2.1", "192.0.2.2"):
        machine.write("/etc/new", f"nameserver {address}\n")
        machine.sh("mv /etc/new /etc/resolv.conf && echo '192.0.2.9 api-int.infra.example' >/etc/hosts")
        result = machine.run("dpu-agent", "cat /etc/resolv.conf /etc/hosts")
        assert result.out == f"nameserver {address}\n192.0.2.9 api-int.infra.example\n"


def test_agent_is_given_the_users_directory(machine):
    assert machine.run("sh", "-c", "cd /var/lib && dpu-agent 'echo $DPU_AGENT_CWD'").out == "/var/lib\n"

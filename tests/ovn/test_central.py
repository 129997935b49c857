"""ovn-controller in the central topology, connecting to a master's database with the tenant's TLS certificates."""

import pytest

from dpu_operator.plan.ovnkube.daemonset import SB_PORT
from tests.ovn.dpu import KUBELET_IP, SYSTEM_ID, TENANT_NODE, map_dpu
from tests.unit.operator.plan.plan_inputs import central_tenant, example_infra, planned
from tools.lab.cluster.pki import Authority
from tools.programs.waiting import eventually

MASTERS = ("192.0.2.11", "192.0.2.12")
CONTROLLER = "ovn-controller"


class Masters:
    """A southbound database like the one on the tenant's masters, which requires a tenant client certificate."""

    def __init__(self, dpu):
        self.dpu = dpu
        self.tenant = Authority.make("ovn-ca")
        self.folder = dpu.machine.path("/var/lib/master")
        self.folder.mkdir(parents=True)
        self.serve_with(self.tenant)
        address = MASTERS[1]
        script = f"""
            ip addr add {address}/32 dev lo
            ovsdb-tool create /tmp/sb.db /usr/share/ovn/ovn-sb.ovsschema
            exec ovsdb-server /tmp/sb.db --remote=pssl:{SB_PORT}:{address} --remote=punix:/tmp/sb.sock \\
                --unixctl=/tmp/sb.ctl \\
                --private-key=/var/lib/master/ovn.key --certificate=/var/lib/master/ovn.crt \\
                --ca-cert=/var/lib/master/ca.crt
        """
        self.server = dpu.machine.service("master", "/bin/bash", "-c", script)
        eventually(
            lambda: self.server.run("ovn-sbctl", "--db=unix:/tmp/sb.sock", "init").ok, on_timeout=self.server.output
        )

    def serve_with(self, authority):
        authority.server(["ovn"], MASTERS).write(self.folder, "ovn")
        (self.folder / "ca.crt").write_text(authority.cert)

    def chassis(self):
        return self.server.check_output(
            "ovn-sbctl",
            "--db=unix:/tmp/sb.sock",
            "--bare",
            "--columns=hostname",
            "find",
            "Chassis",
            f"name={SYSTEM_ID}",
        )

    def encap(self):
        return self.server.check_output(
            "ovn-sbctl", "--db=unix:/tmp/sb.sock", "--bare", "--columns=ip", "list", "Encap"
        )


@pytest.fixture
def masters(dpu):
    dpu.start_switch()
    # The first master is down: nothing listens at its address.
    dpu.set_controller_config(",".join(f"ssl:{address}:{SB_PORT}" for address in MASTERS))
    return Masters(dpu)


@pytest.fixture
def central(dpu, masters):
    made = dpu.pod(planned(central_tenant(), example_infra(ovnKubeImage="image")))
    map_dpu(made)
    provide_certificates(made, masters.tenant.client("ovn"), masters.tenant)
    return made


def provide_certificates(pod, pair, authority):
    """Provide the Secret ovn-cert and the ConfigMap ovn-ca, which the operator copies from the tenant."""
    pod.put("ovn-cert", "tls.crt", pair.cert)
    pod.put("ovn-cert", "tls.key", pair.key)
    pod.put("ovn-ca", "ca-bundle.crt", authority.cert)


def test_connects_to_first_reachable_master(central, masters):
    central[CONTROLLER].start()
    eventually(lambda: central[CONTROLLER].probe().ok, on_timeout=central[CONTROLLER].output)
    eventually(lambda: masters.chassis() == TENANT_NODE)
    assert masters.encap() == KUBELET_IP


def test_untrusted_server_certificate_is_rejected(central, masters):
    stranger = Authority.make("stranger")
    provide_certificates(central, masters.tenant.client("ovn"), stranger)
    central[CONTROLLER].start()
    eventually(lambda: "certificate verify failed" in central[CONTROLLER].output())
    assert not central[CONTROLLER].probe().ok
    assert masters.chassis() == ""


def test_untrusted_client_certificate_is_rejected(central, masters):
    provide_certificates(central, Authority.make("stranger").client("ovn"), masters.tenant)
    central[CONTROLLER].start()
    eventually(lambda: "connection dropped" in central[CONTROLLER].output() or "SSL_" in central[CONTROLLER].output())
    assert not central[CONTROLLER].probe().ok
    assert masters.chassis() == ""


def test_renewed_certificate_needs_no_restart(central, masters):
    """The tenant renews ovn-cert twice a year, and the kubelet updates it in the running container."""
    provide_certificates(central, Authority.make("outdated").client("ovn"), masters.tenant)
    central[CONTROLLER].start()
    program = central[CONTROLLER].program("ovn-controller")
    eventually(lambda: not central[CONTROLLER].probe().ok)
    provide_certificates(central, masters.tenant.client("ovn"), masters.tenant)
    eventually(lambda: central[CONTROLLER].probe().ok, on_timeout=central[CONTROLLER].output)
    assert central[CONTROLLER].program("ovn-controller") == program


def test_chassis_stays_registered_after_stop(central, masters):
    central[CONTROLLER].start()
    eventually(lambda: masters.chassis() == TENANT_NODE, on_timeout=central[CONTROLLER].output)
    eventually(lambda: bool(masters.dpu.flows()), on_timeout=central[CONTROLLER].output)
    flows = masters.dpu.flows()
    central[CONTROLLER].stop()
    assert masters.chassis() == TENANT_NODE
    assert masters.dpu.flows() >= flows  # it may have added flows before it stopped

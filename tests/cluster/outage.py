"""A tenant that stays unreachable for two minutes while other tests run."""

import os
import time

from tests.cluster import health, spaces
from tools.lab.cluster.kubeconfig import Access
from tools.lab.cluster.proxy import ProxyThread
from tools.programs.ports import free_port

SECONDS = float(os.environ.get("DPU_TEST_CUT_SECONDS", "120"))
"""The length of the outage. Set the variable to shorten it while working on a test."""
SPACE = "tenant-cut"


class LongOutage:
    """A separate OVNKubeConfig that reaches the tenant through its own proxy."""

    def __init__(self, stage):
        self._stage = stage
        port = free_port()
        self._proxy = ProxyThread(port, stage.lab.tenant.ports.api)
        # Use a certificate, because another test revokes the account's tokens.
        authority = stage.lab.tenant.authority
        user = authority.client(stage.lab.credentials.operator_user, ())
        kubeconfig = Access(f"https://127.0.0.1:{port}", authority.cert, user).kubeconfig("longcut", "tenant")
        self._spaces = spaces.spaces(stage, [SPACE], kubeconfig)
        self._began = None
        self.operator = 0
        """The operator's PID when the outage began."""
        self.before = {}
        """The UID and version of each of the operator's objects when the outage began."""

    def begin(self):
        """Wait until everything is copied, then cut the connection. Later calls do nothing."""
        if self._began is not None:
            return
        self._stage.lab.infra.admin.create(spaces.resource(SPACE))
        self._stage.wait(lambda: spaces.settled(self._stage, SPACE), "the second resource to settle", 60)
        self.operator = self._pid()
        self.before = self.object_versions()
        self._proxy.set("cut")
        self._began = time.monotonic()

    def wait(self):
        """Wait until the outage has lasted `SECONDS`."""
        assert self._began is not None
        time.sleep(max(0.0, self._began + SECONDS - time.monotonic()))

    def repair(self):
        """Restore the connection."""
        self._proxy.set("pass")

    def object_versions(self):
        """Return the UID and version of each of the operator's objects, ignoring the DaemonSet's status."""
        admin = self._stage.lab.infra.admin
        found = {}
        for kind, name in health.created_objects(self._stage, SPACE):
            item = admin.get(kind, name, SPACE)
            found[f"{kind} {name}"] = (item["metadata"]["uid"], _version(item))
        return found

    def same_operator(self):
        """Return whether the operator has run without a restart since the outage began."""
        return self._stage.process.alive() and self.operator == self._pid()

    def _pid(self):
        return self._stage.process.process.pid if self._stage.process.process else 0

    def __enter__(self):
        self._spaces.__enter__()
        return self

    def __exit__(self, kind, error, trace):
        self._spaces.__exit__(None, None, None)
        self._proxy.close()


def _version(item):
    meta = item["metadata"]
    return str(meta["generation"] if item["kind"] == "DaemonSet" else meta["resourceVersion"])

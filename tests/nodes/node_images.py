"""The images that the nodes pull: the product's as they are built, and variants for what the nodes lack."""

import subprocess
from dataclasses import dataclass
from pathlib import Path

from tests.ovn.image import STAND_IN
from tools.images import archives
from tools.images.registry_server import build_layer
from tools.lab.nodes import join, system
from tools.programs import directories

REGISTRY = f"{join.REGISTRY}/dpu"
OVN = ("ovn-central", "ovn-host", "iproute2", "iptables", "nftables", "procps", "python3")
OVNKUBE_FAULT = "/var/lib/ovn-ic/etc/fault"
"""If a DPU has this shell script, it runs instead of ovnkube."""

_OVNKUBE = b"""#!/bin/bash
[[ ! -e /etc/ovn/fault || $* == *--version* ]] || exec bash /etc/ovn/fault
exec python3 -ES /usr/bin/ovnkube_standin.py "$@"
"""
_AGENT_FILES = (
    "tests/nodes/agent_standin.py",
    *(f"tests/unit/agent/{each}.py" for each in ("fakes", "machine_model", "example_machines")),
)


@dataclass(frozen=True)
class Images:
    """The archives that the images are made of. Each method uploads an image and returns its digest."""

    operator_archive: Path
    agent_archive: Path
    ovn_archive: Path

    @classmethod
    def build(cls):
        return cls(archives.operator_archive(), archives.agent_archive(), system.debian(OVN))

    def operator(self, registry):
        return registry.archive("dpu/dpu-operator", self.operator_archive)

    def operator_with(self, registry, code, *layers):
        """The operator's image, which runs some Python code first."""
        start = ["python", "-c", f"{code}\nfrom dpu_operator.cli import main\nraise SystemExit(main())"]
        return registry.runnable("dpu/dpu-operator", base=self.operator_archive, layers=layers, entrypoint=start)

    def operator_of_release(self, registry, release):
        """The operator's image with the code of an unpacked earlier `Release`."""
        layer = subprocess.check_output(["tar", "-cC", release.folder, "operator", "shared", "systemd"])
        return self.operator_with(registry, "import sys; sys.path[:0] = ['/operator', '/shared']", layer)

    def agent(self, registry):
        return registry.archive("dpu/dpu-agent", self.agent_archive)

    def agent_without_card(self, registry):
        layer = build_layer({name: (directories.REPOSITORY / name).read_bytes() for name in _AGENT_FILES})
        start = ["python", "-m", "tests.nodes.agent_standin"]
        return registry.runnable("dpu/dpu-agent", base=self.agent_archive, layers=[layer], entrypoint=start)

    def ovnkube(self, registry):
        """Debian's OVN with the stand-in for ovnkube."""
        files = {f"usr/bin/{file.name}": file.read_bytes() for file in STAND_IN} | {"usr/bin/ovnkube": _OVNKUBE}
        layers = [self.ovn_archive.read_bytes(), build_layer(files, mode=0o755)]
        return registry.runnable("dpu/ovnkube", layers=layers)

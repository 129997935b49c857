"""Prints the specification on which containerd bases each container: its default, with the card's sysfs and a hook."""

import json
import subprocess
from pathlib import Path

SYSFS = "/var/lib/card"
"""The node's folder with replacements for two folders of /sys."""
NETDEVS, DEVICES = "class/net", "bus/pci/devices"


def main():
    spec = json.loads(subprocess.check_output(["ctr", "oci", "spec"]))
    del spec["process"]["rlimits"]
    hook = ["/usr/bin/python3", "-IS", str(Path(__file__).with_name("checksums.py"))]
    spec["hooks"] = {"createContainer": [{"path": hook[0], "args": hook}]}
    if Path(SYSFS).exists():
        spec["mounts"] += [
            {"destination": f"/sys/{folder}", "source": f"{SYSFS}/{folder}", "type": "bind", "options": ["bind"]}
            for folder in (NETDEVS, DEVICES)
        ]
    print(json.dumps(spec))


if __name__ == "__main__":
    main()

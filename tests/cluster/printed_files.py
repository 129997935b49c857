"""Applies the files that `dpu-operator` prints, as their comments instruct."""

import re
import shlex
import subprocess

from tools.programs import binaries


def follow_comments(cluster, file):
    """Run the commands in the comments of a printed file. The example tenant has its ConfigMap already."""
    commands = re.findall(r"(?m)^# +(kubectl (?!create configmap).*)", file.read_text())
    kubectl = shlex.join([str(binaries.path("kubectl")), f"--kubeconfig={cluster.admin_kubeconfig}"])
    for command in commands:
        script = command.replace("kubectl ", f"{kubectl} ").replace("FILE", shlex.quote(str(file)))
        done = subprocess.run(["sh", "-c", script], capture_output=True, text=True, check=False)
        assert done.returncode == 0, done.stdout + done.stderr
    return commands

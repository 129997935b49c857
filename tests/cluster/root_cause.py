"""Collect the root cause from the five places that report it to an administrator of the infra cluster."""

import contextlib
import html
import io
import json
import re
import tempfile
from pathlib import Path

import yaml

from dpu_operator import cli
from tools.lab.stage import config
from tools.programs.waiting import eventually

NOTHING = "nothing is wrong"
DRAINS = ("HostDraining", "HostDrained")
"""Reasons that `kubectl describe` shows for a host being drained, even though the tenant is healthy."""


def reported_causes(stage, dpu, *, namespace="tenant-1"):
    """Lazily yield each place with the cause and fix that it reports, cheapest first."""
    yield "the resource", _resource(stage, namespace)
    yield "explain", _explain(stage, dpu)
    yield "status", _status(stage, namespace)
    yield "check", _check(stage, namespace)
    yield "gather", _page(stage, namespace)


def wait_for_cause(stage, dpu, *expected, namespace="tenant-1"):
    """Wait until the cause in all five places contains each of `expected`."""
    reported = {}

    def all_say_it():
        reported.clear()
        for place, text in reported_causes(stage, dpu, namespace=namespace):
            reported[place] = text
            if not all(word in text for word in expected):
                return False
        return True

    try:
        eventually(all_say_it, f"all places to report {expected}", timeout=60)
    except Exception as error:
        error.add_note(json.dumps(reported, indent=1))
        raise


def _resource(stage, namespace):
    """Return the message that `kubectl describe okc` shows for the STATUS column of `kubectl get okc`."""
    status = stage.resource(namespace).get("status") or {}
    word = status.get("state", "").split(" ")[0].removeprefix("Tenant")
    conditions = status.get("conditions") or []
    if word == "Ready":
        return " ".join(each["message"] for each in conditions if each["reason"] in DRAINS) or NOTHING
    found = [each for each in conditions if each["reason"].endswith(word)]
    return " ".join(each["message"] for each in found) or word


def _run(stage, *args):
    out, err = io.StringIO(), io.StringIO()
    with contextlib.redirect_stdout(out), contextlib.redirect_stderr(err):
        cli.main(args)
    return out.getvalue(), err.getvalue()


def _infra(stage):
    return str(stage.lab.infra.admin_kubeconfig)


def _status(stage, namespace):
    out, _ = _run(stage, "status", "--kubeconfig", _infra(stage), "--tenant", namespace, "-o", "json")
    return str(json.loads(out)["tenants"][0]["message"]) or NOTHING


def _explain(stage, dpu):
    out, err = _run(stage, "explain", dpu, "--kubeconfig", _infra(stage))
    return out.partition("First cause: ")[2] or err or NOTHING


def _check(stage, namespace):
    resource = stage.resource(namespace)
    kept = {"metadata": {"name": resource["metadata"]["name"], "namespace": namespace}, "spec": resource["spec"]}
    with tempfile.NamedTemporaryFile("w", suffix=".yaml") as file:
        yaml.safe_dump({"apiVersion": resource["apiVersion"], "kind": resource["kind"], **kept}, file)
        file.flush()
        out, _ = _run(stage, "check", "-f", file.name, "--infra", _infra(stage), "-o", "json")
    lines = [line for line in json.loads(out)["checks"] if line["state"] != "ok"]
    first = next((line for line in lines if line["state"] == "missing" or line["name"] == "status"), None)
    return str(first["message"]) if first else NOTHING


def _page(stage, namespace):
    with tempfile.TemporaryDirectory() as folder:
        place = Path(folder) / "gathered"
        args = ("gather", "--tenant", namespace, "--max-dpus", "0", "--dest", str(place))
        _run(stage, *args, "--kubeconfig", _infra(stage))
        page = (place / "index.html").read_text()
    faults = re.search(r'<ul class="faults[^"]*">\s*<li.*?</li>', page, re.DOTALL)
    return " ".join(html.unescape(re.sub(r"<[^>]+>", " ", faults[0])).split()) if faults else NOTHING


def errors(stage, dpu):
    """Return each command's error message, for when it cannot read the cluster at all."""
    with tempfile.TemporaryDirectory() as folder:
        file = Path(folder) / "config.yaml"
        file.write_text(yaml.safe_dump(config()))
        commands = {
            "explain": ("explain", dpu, "--kubeconfig"),
            "status": ("status", "--kubeconfig"),
            "check": ("check", "-f", str(file), "--infra"),
            "gather": ("gather", "--dest", f"{folder}/gathered", "--kubeconfig"),
        }
        return {name: _run(stage, *args, _infra(stage))[1].partition("error: ")[2] for name, args in commands.items()}

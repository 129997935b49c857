"""Reads the findings of a transition's checks, and has failures to inject into them."""

import json

from dpu_operator.hosts.verify.probe_objects import Check
from dpu_operator.kube.errors import ApiError
from dpu_operator.model.checks import CheckLine, CheckResult
from tests.unit.operator.hosts.hand_over_world import HOST

DEAD_NODE_PORT = [CheckLine(Check.NODE_PORT, CheckResult.FAILED, "Timed out.")]


FORBIDDEN = ApiError(403, "Forbidden", "forbidden")


def findings(command, way="hand-over"):
    report = json.loads(command(way, HOST, "--dry-run", "-o", "json").out)
    return [(check["result"], check["message"]) for check in report["checks"] if check["result"] != "ok"]

"""The metrics and the alerts. Metrics are read from the source, because a scrape lacks those that have no sample."""

import ast
import re
from collections.abc import Iterator

from tools import yamlfiles
from tools.manual.markdown import code_list, from_plain, table
from tools.programs.directories import REPOSITORY

RULES = REPOSITORY / "charts/dpu-network-operator/monitoring/prometheusrule.yaml"
_SOURCES = {"dpu_operator": "operator/dpu_operator/report/metrics.py", "dpu_agent": "agent/dpu_agent/api/metrics.py"}
_FAMILY = re.compile(r"_?(gauge|counter|summary)(metricfamily)?")


def render(prefix: str) -> str:
    return table(("Metric", "Type", "Labels", "Description"), sorted(_families(prefix)))


def _families(prefix: str) -> Iterator[tuple[str, ...]]:
    for call in ast.walk(ast.parse((REPOSITORY / _SOURCES[prefix]).read_text(encoding="utf-8"))):
        if isinstance(call, ast.Call) and (family := _FAMILY.fullmatch(ast.unparse(call.func).lower())):
            arguments = [*call.args[:3], *(each.value for each in call.keywords if each.arg == "labels")]
            constants = [
                each for argument in arguments for each in ast.walk(argument) if isinstance(each, ast.Constant)
            ]
            if constants:  # a helper function passes variables
                name, text, *labels = (str(each.value) for each in constants)
                suffix = "_total" if family[1] == "counter" else ""
                yield f"`{prefix}_{name}{suffix}`", family[1], code_list(labels), from_plain(text)


def render_alerts() -> str:
    rows = [
        (
            f"[`{rule['alert']}`]({rule['annotations']['runbook'].removeprefix('docs/')})",
            rule["labels"]["severity"],
            rule["for"],
            from_plain(rule["annotations"]["summary"]),
        )
        for group in yamlfiles.everything(RULES)[0]["spec"]["groups"]
        for rule in group["rules"]
    ]
    return table(("Alert", "Severity", "After", "Meaning"), rows)

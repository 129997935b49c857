"""Parses the operator's metrics."""

from prometheus_client.parser import text_string_to_metric_families

LABELS = (
    "resource",
    "type",
    "status",
    "state",
    "dpu",
    "reason",
    "secret",
    "result",
    "version",
    "function",
    "reporter",
    "running",
    "stored",
)


def scraped(text):
    """Return each operator metric's values, keyed by its label values in the order of LABELS."""
    found = {}
    for family in text_string_to_metric_families(text.decode()):
        for sample in family.samples:
            if sample.name.startswith("dpu_operator_"):
                name = sample.name.removeprefix("dpu_operator_")
                found.setdefault(name, {})[tuple(sample.labels[each] for each in LABELS if each in sample.labels)] = (
                    sample.value
                )
    return found

"""What `add-tenant` records in the annotations of the DPUs' ClusterRole. The operator may read them, but not write."""

import datetime as dt
from collections.abc import Mapping

from dpu_operator.model.fields import parse_time, text_at
from dpu_operator.model.kinds import Obj

SHUT_OUT = "dpu.openshift.io/shut-out"
"""`HOST=TIME,…`. These hosts' certificates are not renewed, and have expired by that time."""


def read_shut_out(role: Obj | None) -> dict[str, dt.datetime]:
    entries = (each.partition("=") for each in _entries(role, SHUT_OUT))
    return {host: until for host, _, text in entries if (until := parse_time(text))}


def format_shut_out(hosts: Mapping[str, dt.datetime]) -> str:
    return ",".join(f"{host}={until.astimezone(dt.UTC):%FT%TZ}" for host, until in sorted(hosts.items()))


def _entries(role: Obj | None, annotation: str) -> list[str]:
    return [each for each in text_at(role, "metadata", "annotations", annotation).split(",") if each]

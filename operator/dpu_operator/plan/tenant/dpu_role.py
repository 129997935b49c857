"""What `add-tenant` records in the annotations of the DPUs' ClusterRole. The operator may read them, but not write."""

import datetime as dt
from collections.abc import Mapping, Sequence

from dpu_operator.model.fields import parse_time, text_at
from dpu_operator.model.kinds import Obj
from dpu_operator.model.prose import listed

SHUT_OUT = "dpu.openshift.io/shut-out"
"""`HOST=TIME,…`. These hosts' certificates are not renewed, and have expired by that time."""
WITHDRAWN = "dpu.openshift.io/withdrawn-hosts"
"""`HOST,…`. An administrator has ended these hosts' admission, so the operator does not admit them for `spec.hosts`.

It is written together with the rules, and the operator changes only the version of the role that it has read. So this
works however outdated the operator's view of either cluster is.
"""


def withdrawn_hosts(role: Obj | None) -> set[str]:
    return set(_entries(role, WITHDRAWN))


def describe_withdrawal(hosts: Sequence[str]) -> str:
    return (
        f"An administrator has ended the admission of {listed(hosts)}, so no DPU gets a new certificate there. To "
        "admit a host again, run `dpu-operator add-tenant` with --admit and its name."
    )


def read_shut_out(role: Obj | None) -> dict[str, dt.datetime]:
    entries = (each.partition("=") for each in _entries(role, SHUT_OUT))
    return {host: until for host, _, text in entries if (until := parse_time(text))}


def format_shut_out(hosts: Mapping[str, dt.datetime]) -> str:
    return ",".join(f"{host}={until.astimezone(dt.UTC):%FT%TZ}" for host, until in sorted(hosts.items()))


def _entries(role: Obj | None, annotation: str) -> list[str]:
    return [each for each in text_at(role, "metadata", "annotations", annotation).split(",") if each]

"""`dpu-operator gather`: saves objects, logs and diagnostics of all clusters for support, without secrets."""

import asyncio
import datetime as dt
import json
import secrets
import time
from collections.abc import AsyncIterator, Sequence
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Any

from dpu_operator import __version__
from dpu_operator.commands.common.access import infra_access, tenant_access
from dpu_operator.commands.files.yaml_text import as_yaml
from dpu_operator.commands.gather.destinations import Destination, check_unused, destination
from dpu_operator.commands.gather.observe import objects, outputs
from dpu_operator.commands.gather.observe.objects import Collected
from dpu_operator.commands.gather.observe.outputs import OutputFile
from dpu_operator.commands.gather.options import GatherOptions
from dpu_operator.commands.gather.page import page
from dpu_operator.commands.gather.plan import hidden_names, layout, summary
from dpu_operator.commands.gather.plan.missing import Missing, grouped
from dpu_operator.commands.gather.plan.redaction import Redaction, secret_values
from dpu_operator.commands.status import fleet_reader
from dpu_operator.commands.status.plan.tenant import TenantStatus, as_data, observe
from dpu_operator.kube.access import Access
from dpu_operator.kube.client import ApiError, Cluster, ClusterError
from dpu_operator.kube.leader import PLACE, Process
from dpu_operator.kube.output import OutputLimits
from dpu_operator.kube.user_errors import user_errors
from dpu_operator.model.clusters import Seen, TenantCluster, TenantKey, Visibility
from dpu_operator.model.fields import full_name, text_at
from dpu_operator.model.health import Health
from dpu_operator.model.kinds import EVENT, NODE, POD, SECRET, Obj
from dpu_operator.model.objects import Ref
from dpu_operator.model.prose import counted
from dpu_operator.model.spec import ResourceSpec
from dpu_operator.observe import credentials
from dpu_operator.observe.once import seen
from dpu_operator.observe.snapshot import OPERATOR
from dpu_shared import console
from dpu_shared.errors import UserError
from dpu_shared.safe_text import printable

REQUEST_TIMEOUT = 30.0
"""The request timeout in seconds, long enough to list 1,000 nodes."""
TENANTS_AT_ONCE = 8
NEWS = 5.0
"""Seconds between two progress lines."""
_TIME = "%Y-%m-%dT%H:%M:%SZ"


def main(options: GatherOptions) -> int:
    """Run the command. Return 3 if something could not be read."""
    return asyncio.run(_gather(options))


@dataclass(slots=True)
class _Known:
    """Everything that is read before the first file is written."""

    began: dt.datetime
    configs: list[Obj]
    seen: list[TenantStatus]
    """The health of each resource in `configs`, in the same order."""
    infra: Collected
    tenants: dict[str, Collected] = field(default_factory=dict)
    missing: list[Missing] = field(default_factory=list)

    @property
    def dpus(self) -> list[Health]:
        return [record for tenant in self.seen for record in tenant.dpus]


async def _gather(options: GatherOptions) -> int:
    place = Path(options.dest or f"dpu-gather-{dt.datetime.now(dt.UTC):%Y%m%d-%H%M%S}")
    check_unused(place)
    access = infra_access(options)
    async with Cluster(access, request_timeout=REQUEST_TIMEOUT) as cluster:
        with user_errors(access, "read the whole cluster"):
            known = await _read(cluster, options.tenant or "")
        if options.names_tenant:
            await _read_hosts(known, tenant_access(options))
        chosen, left_out = _chosen(known.dpus, options.dpu, options.max_dpus)
        redaction = _redaction(known, hide=options.hide_names)
        with destination(place) as to:
            _write_objects(to, known, redaction, cluster.now())
            listener = outputs.OutputReader(cluster, _log_limits(options, known.began))
            await _write_outputs(to, listener, known, redaction, chosen)
            _write_summary(to, known, redaction, left_out, hidden=options.hide_names)
    for group in grouped(known.missing):
        first, *more = group["messages"]
        detail = f"; summary.json lists them all. The first: {first}" if more else ""
        console.warn(redaction.text(f"missing: {group['summary']}{detail}"))
    if left_out:
        console.warn(left_out)
    console.show(str(place))
    return 3 if known.missing else 0


def _log_limits(options: GatherOptions, now: dt.datetime) -> OutputLimits:
    since = options.since_time or (now - options.since if options.since else None)
    return OutputLimits(since=since.astimezone(dt.UTC).strftime(_TIME) if since else "", limit=options.log_mib << 20)


async def _read(cluster: Cluster, tenant: str) -> _Known:
    """Read the objects of all clusters, and evaluate the health of the DPUs.

    Raises:
        ClusterError: the infra cluster does not respond.
        UserError: there is no such tenant.
    """
    console.warn("reading the infra cluster")
    missing = []
    try:
        both: Sequence[fleet_reader.Both] = await fleet_reader.observe(cluster, tenant=tenant, keys=tuple(TenantKey))
    except ApiError as error:  # other resources may still be readable
        both = ()
        missing.append(Missing(f"infra: the health of the DPUs: {error}."))
    now = cluster.now()
    configs = [infra.config for infra, _ in both]
    lease = await seen(cluster, PLACE)
    holder = text_at(lease.object, "spec", "holderIdentity")
    operator = (Process.named(holder).namespace if holder else "") or OPERATOR
    found = await objects.collect_infra(cluster, configs=configs, operator=operator)
    tenants = [observe(infra, seen_) for infra, seen_ in both]
    known = _Known(now, configs, tenants, found, missing=[*missing, *found.missing])
    await _read_tenants(known, [seen_ for _, seen_ in both])
    return known


async def _read_tenants(known: _Known, tenants: Sequence[TenantCluster]) -> None:
    slots = asyncio.Semaphore(TENANTS_AT_ONCE)

    async def one(config: Obj, before: TenantCluster) -> None:
        name = full_name(config)
        space = text_at(config, "metadata", "namespace")
        spec = ResourceSpec.of(config)
        secret = known.infra.objects.get(Ref(SECRET, space, spec.kube_config_file))
        visibility = Visibility.PRESENT if secret else Visibility.ABSENT
        reading = credentials.read(Seen(visibility, secret), name=spec.kube_config_file, namespace=space)
        if reading.access is None:
            known.missing.append(Missing(f"{name}: {reading.credential.problem}"))
            return
        async with slots, Cluster(reading.access.with_retries(), request_timeout=REQUEST_TIMEOUT) as cluster:
            console.warn(f"reading the tenant {name}")
            namespace = spec.tenant_namespace
            try:
                found = await objects.collect_tenant(cluster, where=name, namespace=namespace, known=before)
            except ClusterError as error:
                message = f"{name}: the tenant's API server {reading.access.host} is unreachable: {error}."
                known.missing.append(Missing(message))
                return
        known.tenants[name] = found
        known.missing += found.missing

    await asyncio.gather(*(one(*each) for each in zip(known.configs, tenants, strict=True)))


async def _read_hosts(known: _Known, access: Access) -> None:
    """Add the hosts' objects to those of the only tenant.

    Raises:
        UserError: it is not clear which tenant the kubeconfig belongs to.
    """
    if len(known.configs) != 1:
        raise UserError(
            f"--tenant-kubeconfig is for one tenant, but {len(known.configs)} OVNKubeConfigs were found.",
            "Select one with --tenant.",
        )
    name = full_name(known.configs[0])
    console.warn(f"reading the hosts of {name}")
    try:
        async with Cluster(access, request_timeout=REQUEST_TIMEOUT) as cluster:
            found = await objects.collect_hosts(cluster, where=name)
    except ClusterError as error:
        known.missing.append(Missing(f"{name}: the hosts' objects could not be read: {error}."))
        return
    tenant = known.tenants.setdefault(name, Collected(name, version=found.version))
    before, now = ({text_at(node, "metadata", "uid") for node in each.of(NODE)} for each in (tenant, found))
    if before and now and before.isdisjoint(now):
        raise UserError(
            f"--tenant-kubeconfig leads to {access.host}, which is not the tenant of {name}.",
            "Use the kubeconfig of that tenant's administrator.",
        )
    tenant.objects |= found.objects
    known.missing += found.missing


def _redaction(known: _Known, *, hide: bool) -> Redaction:
    """Return the redaction for all known secrets and, if `hide` is set, for names and addresses."""
    key = secrets.token_bytes(32)
    clusters = (known.infra, *known.tenants.values())
    found = {each for cluster in clusters for obj in cluster.of(SECRET) for each in secret_values(obj)}
    if not hide:
        return Redaction(key, found)
    nodes = [node for cluster in clusters for node in cluster.of(NODE)]
    hosts = {record.host for tenant in known.seen for record in tenant.records if record.host}
    names = hidden_names.node_names(nodes) | hosts
    return Redaction(key, found, hidden_names.HiddenNames(key, names, hidden_names.node_macs(nodes)).text)


def _write_objects(to: Destination, known: _Known, redaction: Redaction, now: dt.datetime) -> None:
    roots = {"infra": known.infra}
    roots |= {layout.join("tenants", name.replace("/", ".")): each for name, each in known.tenants.items()}
    for root, cluster in roots.items():
        console.warn(f"writing {counted(len(cluster.objects), 'object')} of {cluster.where}")
        for path, content in layout.files(map(layout.slim, cluster.objects.values())).items():
            to.write(layout.redact(f"{root}/{path}", redaction.text), as_yaml(redaction.data(content)))
        to.write(f"{root}/version", f"dpu-network-operator\n{__version__}\n{printable(cluster.version)}\n")
        times = (known.began, now)
        to.write(f"{root}/timestamp", "".join(f"{time:%Y-%m-%d %H:%M:%S} +0000 UTC\n" for time in times))


def _chosen(dpus: Sequence[Health], wanted: Sequence[str], limit: int) -> tuple[list[Health], str]:
    """Select the DPUs whose logs are collected, unhealthy ones first. Also return a message about the omitted ones.

    Raises:
        UserError: a name in `wanted` is neither a DPU nor a host.
    """
    for name in wanted:
        if not any(name in (record.dpu, record.host) for record in dpus):
            raise UserError(f"{name[:60]!r} is neither a DPU nor a host.", "`dpu-operator status` lists both names.")
    if wanted:
        return [record for record in dpus if record.dpu in wanted or record.host in wanted], ""
    ordered = sorted(dpus, key=lambda record: record.cause is None)
    rest = ordered[limit:]
    unhealthy = sum(record.cause is not None for record in rest)
    message = f"The logs of {counted(len(rest), 'DPU')} were left out, {unhealthy} of them unhealthy."
    return ordered[:limit], f"{message} Use --max-dpus or --dpu to include them." if rest else ""


async def _write_outputs(
    to: Destination, listener: outputs.OutputReader, known: _Known, redaction: Redaction, chosen: Sequence[Health]
) -> None:
    """Write the operator's logs, and the logs and diagnostics of the selected DPUs."""
    pods = known.infra.of(POD)
    on_dpus = {record.dpu: tenant.name.partition("/")[0] for tenant in known.seen for record in tenant.dpus}
    names = dict.fromkeys(record.dpu for record in chosen)
    dpus = [(dpu, [pod for pod in pods if _runs_on(pod, dpu, on_dpus[dpu])]) for dpu in names]
    units = not any(text_at(pod, "metadata", "labels", "app") == "dpu-agent" for pod in pods)
    console.warn(f"reading the logs of the operator and of {counted(len(dpus), 'DPU')}")
    begun = time.monotonic()
    async for output in _chain(
        listener.logs(pod for pod in pods if text_at(pod, "spec", "nodeName") not in on_dpus),
        listener.dpus(dpus, units=units),
    ):
        if output.missing:
            known.missing.append(output.missing)
            continue
        root = "" if output.path.startswith("dpus/") else "infra/"
        text = redaction.text(output.text) if output.data is None else _json(redaction.data(output.data))
        to.write(layout.redact(f"{root}{output.path}", redaction.text), text)
        if time.monotonic() - begun > NEWS:
            begun = time.monotonic()
            console.warn(f"… {output.path}")


async def _chain(*streams: AsyncIterator[OutputFile]) -> AsyncIterator[OutputFile]:
    for stream in streams:
        async for output in stream:
            yield output


def _runs_on(pod: Obj, dpu: str, namespace: str) -> bool:
    return text_at(pod, "spec", "nodeName") == dpu and text_at(pod, "metadata", "namespace") == namespace


def _write_summary(to: Destination, known: _Known, redaction: Redaction, left_out: str, *, hidden: bool) -> None:
    whose = {text_at(config, "metadata", "namespace"): full_name(config) for config in known.configs}
    whose |= {record.dpu: tenant.name for tenant in known.seen for record in tenant.dpus}
    events = summary.events(known.infra.of(EVENT), whose)
    for name, tenant in known.tenants.items():
        events += summary.events(tenant.of(EVENT), {}, name)
    data: dict[str, Any] = {
        "made": known.began.strftime(_TIME),
        "version": __version__,
        "hidden": hidden,
        **health_summary(known.configs, known.seen),
        "events": summary.newest(events),
        "missing": [*sorted({each.message for each in known.missing}), *filter(None, [left_out])],
        "missingGroups": [*grouped(known.missing), *grouped([Missing(left_out)] if left_out else [])],
    }
    data = redaction.data(data)
    to.write("summary.json", _json(data))
    to.write("index.html", page(data))
    to.write("version", f"dpu-network-operator\n{__version__}\n")


def health_summary(configs: Sequence[Obj], seen_: Sequence[TenantStatus]) -> dict[str, Any]:
    """Return the health of all tenants, DPUs and hosts, for summary.json and the HTML page."""
    records = [as_data(tenant, record, with_cause=True) for tenant in seen_ for record in tenant.records]
    return {
        "tenants": [
            {**summary.tenant(config), "troubles": [asdict(trouble) for trouble in tenant.troubles]}
            for config, tenant in zip(configs, seen_, strict=True)
        ],
        "dpus": [each for each in records if each["dpu"]],
        "hostsWithoutDpu": [each for each in records if not each["dpu"]],
    }


def _json(data: Any) -> str:
    return f"{json.dumps(data, indent=2)}\n"

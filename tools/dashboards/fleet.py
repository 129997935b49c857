"""The fleet dashboard for an on-call engineer: overall health, what is failing and since when, and operator metrics.

Queries use `max by` because the series of an exited operator pod briefly overlap with those of its replacement. Counts
return 0 as long as any operator is scraped, and no data otherwise.
"""

from tools.dashboards.panels import Colours, Dashboard, Lines, Number, Row, Table, Variable

CHOSEN = 'resource=~"$tenant"'
NONE = "0 * max(dpu_operator_info)"
SUMMARIES = "Available|Progressing|Degraded"
"""Conditions that summarize the others."""
UNREACHABLE = "TenantClusterApiServerUnreachable"
"""The only other condition for which False is healthy."""


def now(metric: str, *labels: str, **wanted: str) -> str:
    """Return a query for a metric in the selected tenants, grouped by `labels` and filtered by `wanted`."""
    chosen = ", ".join([CHOSEN, *(f'{label}="{value}"' for label, value in wanted.items())])
    return f"max by ({', '.join(labels or ('resource',))}) (dpu_operator_{metric}{{{chosen}}})"


def or_none(query: str) -> str:
    """Make a query return 0 if it has no series."""
    return f"({query} or {NONE})"


def or_a_line(query: str) -> str:
    """Make a table query return one `none` row if it has no series."""
    return f'{query} or on () label_replace({NONE}, "resource", "none", "", "")'


def minutes_since(metric: str, *labels: str) -> str:
    """Return a query for the minutes since the timestamps in a metric."""
    return f"floor((time() - {now(metric, *labels)}) / 60)"


UNWELL = or_none(f"sum({now('dpus_unwell')})")
SILENT = f"sum({now('agents_silent')})"
DEGRADED = or_none(f"count({now('condition', type='Degraded', status='True')})")
# While a pool is updating, some DPUs are rebooting or have no agent yet.
SILENT_IN_A_DONE_POOL = or_none(
    f"sum({now('agents_silent')} and on (resource) {now('condition', type='MachineConfigApplied', status='True')})"
)

DPUS = f"(sum by (resource) ({now('dpus', 'resource', 'state')}) or 0 * {now('dpus_serving')})"
DAYS_LEFT = (
    "floor(min by (resource) (dpu_operator_credential_expiry_timestamp_seconds{" + CHOSEN + "} - time()) / 86400)"
)

OTHERS = f'{CHOSEN}, type!~"{SUMMARIES}|{UNREACHABLE}"'
NOT_GOOD = f"""(
  dpu_operator_condition{{{OTHERS}, status!="True"}}
  or dpu_operator_condition{{{CHOSEN}, type="{UNREACHABLE}", status!="False"}}
)"""

RECONCILES = f"rate(dpu_operator_reconcile_seconds_count{{{CHOSEN}}}[5m])"
SECONDS = f"rate(dpu_operator_reconcile_seconds_sum{{{CHOSEN}}}[5m])"

IS_ALL_WELL = Row(
    "Is all well?",
    (
        Number(
            "All is well",
            f"{UNWELL} + {DEGRADED} + {SILENT_IN_A_DONE_POOL} == bool 0",
            Colours("red", "green"),
            {0: "No", 1: "Yes"},
            about="Yes where no DPU, no OVNKubeConfig and no agent needs somebody.",
        ),
        Number("DPUs in trouble", UNWELL),
        Number("Silent agents", or_none(SILENT), about="They have not reported for five minutes, or never."),
        Number("Tenants that do not answer", or_none(f"count({now('condition', type=UNREACHABLE, status='True')})")),
        Number("DPUs", or_none(f"sum({DPUS})"), None),
        Number("Serving DPUs", or_none(f"sum({now('dpus_serving')})"), None),
        Number(
            "DPUs waiting for their hosts",
            or_none(f"count({now('dpu_waits_for_host_timestamp_seconds', 'resource', 'dpu')})"),
            Colours("green", "orange"),
            about="They are to go down, and their hosts are not yet empty.",
        ),
        Number(
            "Days until a kubeconfig ends",
            f"min({DAYS_LEFT})",
            Colours("red", "green", 7),
            about="The next one to end.",
        ),
    ),
)

TENANTS = Row(
    "Tenants",
    (
        Table(
            "DPUs of each tenant",
            {"resource": "Tenant"},
            {
                "DPUs": DPUS,
                "Well": f"{DPUS} - {now('dpus_unwell')}",
                "Serving": now("dpus_serving"),
                "With a host": now("dpus_mapped"),
                "Silent agents": now("agents_silent"),
                "Days to expiry": DAYS_LEFT,
            },
            width=12,
        ),
    ),
)

WRONG = Row(
    "What is wrong, and where",
    (
        Table(
            "DPUs and what is wrong with them",
            {"resource": "Tenant", "dpu": "DPU", "reason": "Why"},
            {"": or_a_line(now("dpu_unwell", "resource", "dpu", "reason"))},
            about="dpu-operator explain DPU names the cause and what mends it.",
            width=5,
        ),
        Table(
            "Conditions that are not good",
            {"resource": "Tenant", "type": "Condition", "status": "Is", "reason": "Reason"},
            {"": or_a_line(f"max by (resource, type, status, reason) {NOT_GOOD}")},
            about="docs/troubleshooting.md explains each reason.",
            width=7,
        ),
        Table(
            "Agents that are silent",
            {"resource": "Tenant", "dpu": "DPU"},
            {"Minutes": or_a_line(minutes_since("agent_silent_since_timestamp_seconds", "resource", "dpu"))},
            width=5,
        ),
        Table(
            "DPUs and the hosts that they wait for",
            {"resource": "Tenant", "dpu": "DPU", "host": "Host"},
            {"Minutes": or_a_line(minutes_since("dpu_waits_for_host_timestamp_seconds", "resource", "dpu", "host"))},
            width=7,
        ),
    ),
)

BY_TIME = Row(
    "By time",
    (
        Lines("Serving DPUs of each tenant", now("dpus_serving"), "resource"),
        Lines("DPUs in trouble of each tenant", now("dpus_unwell"), "resource"),
        Lines(
            "Tenants with a condition that is not good",
            f"sum by (type) (max by (resource, type) {NOT_GOOD} or 0 * max by (resource, type) "
            f'(dpu_operator_condition{{{CHOSEN}, type!~"{SUMMARIES}"}}))',
            "type",
            about="Choose a tenant to see its own conditions.",
        ),
        Lines(
            "DPUs by what their agents report",
            f"sum by (state) ({now('dpus', 'resource', 'state')})",
            "state",
            stacked=True,
        ),
    ),
)

OPERATOR = Row(
    "The operator",
    (
        Lines(
            "Reconciles a minute",
            f"60 * sum by (result) (rate(dpu_operator_reconciles_total{{{CHOSEN}}}[5m]))",
            "result",
            width=4,
        ),
        Lines(
            "Time of a reconcile",
            f"sum by (resource) ({SECONDS}) / (sum by (resource) ({RECONCILES}) > 0) or 0 * sum by (resource) ({RECONCILES})",
            "resource",
            unit="s",
            width=4,
        ),
        Table(
            "Releases",
            {"resource": "Of", "version": "Release"},
            {
                "": f"{now('tenant_info', 'resource', 'version')} or "
                'label_replace(max by (version) (dpu_operator_info), "resource", "the operator", "", "")'
            },
            width=4,
        ),
    ),
)

FLEET = Dashboard(
    "dpu-fleet",
    "DPU fleet",
    Variable("tenant", "dpu_operator_condition", "resource"),
    (IS_ALL_WELL, TENANTS, WRONG, BY_TIME, OPERATOR),
)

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


def current(metric: str, *labels: str, **wanted: str) -> str:
    """Return a query for a metric in the selected tenants, grouped by `labels` and filtered by `wanted`."""
    chosen = ", ".join([CHOSEN, *(f'{label}="{value}"' for label, value in wanted.items())])
    return f"max by ({', '.join(labels or ('resource',))}) (dpu_operator_{metric}{{{chosen}}})"


def or_zero(query: str) -> str:
    """Make a query return 0 if it has no series."""
    return f"({query} or {NONE})"


def or_none_row(query: str) -> str:
    """Make a table query return one `none` row if it has no series."""
    return f'{query} or on () label_replace({NONE}, "resource", "none", "", "")'


def minutes_since(metric: str, *labels: str) -> str:
    """Return a query for the minutes since the timestamps in a metric."""
    return f"floor((time() - {current(metric, *labels)}) / 60)"


UNHEALTHY = or_zero(f"sum({current('dpus_unwell')})")
SILENT = f"sum({current('agents_silent')})"
DEGRADED = or_zero(f"count({current('condition', type='Degraded', status='True')})")
# While a pool is updating, some DPUs are rebooting or have no agent yet.
SILENT_IN_UPDATED_POOL = or_zero(
    f"sum({current('agents_silent')} and on (resource) "
    f"{current('condition', type='MachineConfigApplied', status='True')})"
)

DPUS = f"(sum by (resource) ({current('dpus', 'resource', 'state')}) or 0 * {current('dpus_serving')})"
DAYS_LEFT = (
    "floor(min by (resource) (dpu_operator_credential_expiry_timestamp_seconds{" + CHOSEN + "} - time()) / 86400)"
)

OTHERS = f'{CHOSEN}, type!~"{SUMMARIES}|{UNREACHABLE}"'
UNHEALTHY_CONDITIONS = f"""(
  dpu_operator_condition{{{OTHERS}, status!="True"}}
  or dpu_operator_condition{{{CHOSEN}, type="{UNREACHABLE}", status!="False"}}
)"""

RECONCILES = f"rate(dpu_operator_reconcile_seconds_count{{{CHOSEN}}}[5m])"
SECONDS = f"rate(dpu_operator_reconcile_seconds_sum{{{CHOSEN}}}[5m])"

OVERVIEW = Row(
    "Overview",
    (
        Number(
            "Healthy",
            f"{UNHEALTHY} + {DEGRADED} + {SILENT_IN_UPDATED_POOL} == bool 0",
            Colours("red", "green"),
            {0: "No", 1: "Yes"},
            about="Yes if no DPU, OVNKubeConfig or agent requires action.",
        ),
        Number("Unhealthy DPUs", UNHEALTHY),
        Number(
            "Silent agents",
            or_zero(SILENT),
            about="Agents that have not reported for five minutes, or have never reported.",
        ),
        Number("Unreachable tenants", or_zero(f"count({current('condition', type=UNREACHABLE, status='True')})")),
        Number("DPUs", or_zero(f"sum({DPUS})"), None),
        Number("Serving DPUs", or_zero(f"sum({current('dpus_serving')})"), None),
        Number(
            "DPUs waiting for their hosts",
            or_zero(f"count({current('dpu_waits_for_host_timestamp_seconds', 'resource', 'dpu')})"),
            Colours("green", "orange"),
            about="DPUs that are about to go down and whose hosts are not drained yet.",
        ),
        Number(
            "Days to kubeconfig expiry",
            f"min({DAYS_LEFT})",
            Colours("red", "green", 7),
            about="The kubeconfig that expires first.",
        ),
    ),
)

TENANTS = Row(
    "Tenants",
    (
        Table(
            "DPUs by tenant",
            {"resource": "Tenant"},
            {
                "DPUs": DPUS,
                "Healthy": f"{DPUS} - {current('dpus_unwell')}",
                "Serving": current("dpus_serving"),
                "With a host": current("dpus_mapped"),
                "Silent agents": current("agents_silent"),
                "Days to expiry": DAYS_LEFT,
            },
            width=12,
        ),
    ),
)

WRONG = Row(
    "Problems",
    (
        Table(
            "Unhealthy DPUs and their reasons",
            {"resource": "Tenant", "dpu": "DPU", "reason": "Reason"},
            {"": or_none_row(current("dpu_unwell", "resource", "dpu", "reason"))},
            about="Run dpu-operator explain DPU to see the cause and the fix.",
            width=5,
        ),
        Table(
            "Unhealthy conditions",
            {"resource": "Tenant", "type": "Condition", "status": "Status", "reason": "Reason"},
            {"": or_none_row(f"max by (resource, type, status, reason) {UNHEALTHY_CONDITIONS}")},
            about="docs/troubleshooting.md explains each reason.",
            width=7,
        ),
        Table(
            "Silent agents by DPU",
            {"resource": "Tenant", "dpu": "DPU"},
            {"Minutes": or_none_row(minutes_since("agent_silent_since_timestamp_seconds", "resource", "dpu"))},
            width=5,
        ),
        Table(
            "DPUs waiting for a host drain",
            {"resource": "Tenant", "dpu": "DPU", "host": "Host"},
            {"Minutes": or_none_row(minutes_since("dpu_waits_for_host_timestamp_seconds", "resource", "dpu", "host"))},
            width=7,
        ),
    ),
)

FLOWS, OFFLOADED = (current(metric, "resource", "dpu") for metric in ("dpu_flows", "dpu_flows_offloaded"))
HOST_FLOWS, HOST_OFFLOADED = (
    current(metric, "resource", "dpu", "direction") for metric in ("dpu_host_flows", "dpu_host_flows_offloaded")
)
CARD_PROBLEMS = {
    "Uplink down": f"{current('dpu_uplink_up', 'resource', 'dpu')} == 0",
    "Bond member down": f"min by (resource, dpu) ({current('dpu_uplink_member_up', 'resource', 'dpu', 'port')}) == 0",
    "Health reporter in error": current("dpu_health_reporter_error", "resource", "dpu"),
    "Function does not respond": current("dpu_function_silent", "resource", "dpu"),
    "No flow offloaded": f"{FLOWS} > 0 and {OFFLOADED} == 0",
    "One direction not offloaded": (
        f"count by (resource, dpu) ({HOST_FLOWS} > 0 and {HOST_OFFLOADED} == 0) and {OFFLOADED} > 0"
    ),
}
ANY_CARD_PROBLEM = " or ".join(
    f'label_replace({query}, "problem", "{problem}", "", "")' for problem, query in CARD_PROBLEMS.items()
)

CARDS = Row(
    "Cards",
    (
        Table(
            "Cards with a problem",
            {"resource": "Tenant", "dpu": "DPU", "problem": "Problem"},
            {"": or_none_row(f"group by (resource, dpu, problem) ({ANY_CARD_PROBLEM})")},
            about="Run dpu-agent status on the DPU for details.",
        ),
        Table(
            "Firmware",
            {"resource": "Tenant", "running": "Running", "stored": "Stored"},
            {
                "DPUs": "count by (resource, running, stored) "
                f"({current('dpu_firmware_info', 'resource', 'dpu', 'running', 'stored')})"
            },
            about="A stored version that differs becomes active when the card is reset.",
        ),
        Lines("Uplink flows by tenant", f"sum by (resource) ({FLOWS})", "resource"),
        Lines("Offloaded flows by tenant", f"sum by (resource) ({OFFLOADED})", "resource"),
    ),
)

BY_TIME = Row(
    "History",
    (
        Lines("Serving DPUs by tenant", current("dpus_serving"), "resource"),
        Lines("Unhealthy DPUs by tenant", current("dpus_unwell"), "resource"),
        Lines(
            "Tenants with an unhealthy condition",
            f"sum by (type) (max by (resource, type) {UNHEALTHY_CONDITIONS} or 0 * max by (resource, type) "
            f'(dpu_operator_condition{{{CHOSEN}, type!~"{SUMMARIES}"}}))',
            "type",
            about="Choose a tenant to see its own conditions.",
        ),
        Lines(
            "DPUs by agent state",
            f"sum by (state) ({current('dpus', 'resource', 'state')})",
            "state",
            stacked=True,
        ),
        Lines(
            "Hosts of spec.hosts by state",
            f"sum by (state) ({current('rollout_hosts', 'resource', 'state')})",
            "state",
            stacked=True,
            about="The hosts that the operator hands over or takes back.",
            width=12,
        ),
    ),
)

OPERATOR = Row(
    "Operator",
    (
        Lines(
            "Reconciles per minute",
            f"60 * sum by (result) (rate(dpu_operator_reconciles_total{{{CHOSEN}}}[5m]))",
            "result",
            width=4,
        ),
        Lines(
            "Reconcile duration",
            f"sum by (resource) ({SECONDS}) / (sum by (resource) ({RECONCILES}) > 0) "
            f"or 0 * sum by (resource) ({RECONCILES})",
            "resource",
            unit="s",
            width=4,
        ),
        Table(
            "Releases",
            {"resource": "Component", "version": "Release"},
            {
                "": f"{current('tenant_info', 'resource', 'version')} or "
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
    (OVERVIEW, TENANTS, WRONG, CARDS, BY_TIME, OPERATOR),
)

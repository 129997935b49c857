"""The keys of the JSON output. mypy checks `documents` against them, and they make the OpenAPI document."""

from typing_extensions import TypedDict  # pydantic rejects that of Python 3.11


class ProblemAnswer(TypedDict):
    """A problem that the agent cannot fix by itself."""

    reason: str
    message: str
    hint: str
    state: str
    blocks: str


class StepAnswer(TypedDict):
    """A change to the machine."""

    name: str
    arguments: dict[str, str | int | bool | None]
    what: str
    why: str
    disruption: str
    atBoot: bool


class HeldAnswer(StepAnswer):
    """A change that is needed but held back."""

    heldBecause: str


class FailureAnswer(TypedDict):
    """A step that failed."""

    step: StepAnswer
    message: str
    hint: str
    terminal: bool
    attempts: int


class UnseenAnswer(TypedDict):
    """A part of the machine that could not be observed."""

    what: str
    message: str
    hint: str


class Contents(TypedDict):
    """What a plan would do, and what prevents that."""

    problems: list[ProblemAnswer]
    steps: list[StepAnswer]
    held: list[HeldAnswer]


class _Document(Contents):
    schemaVersion: int
    kind: str
    version: str
    bootId: str
    configHash: str
    defaultsAssumed: bool
    unseen: list[UnseenAnswer]


class OffloadAnswer(TypedDict):
    """Counts of Open vSwitch flows to and from the uplink."""

    flows: int
    offloaded: int


class LinkAnswer(TypedDict):
    """A link: `up`, `down` or `no carrier`. A bond's member has more states, and carries traffic only if `up`."""

    name: str
    state: str
    speedMbps: int | None


class FirmwareAnswer(TypedDict):
    """Firmware versions, empty if unknown."""

    running: str
    stored: str


class HealthAnswer(TypedDict):
    """A devlink health reporter."""

    name: str
    healthy: bool
    errors: int
    recoveries: int


class FunctionAnswer(TypedDict):
    """A PCI function of the card."""

    address: str
    firmware: FirmwareAnswer
    health: list[HealthAnswer]
    silent: bool


class FlowsAnswer(TypedDict):
    """The same counts as in `hardwareOffload`, given only if offload is enabled and the mode is switchdev."""

    total: int
    offloaded: int


class HostFlowsAnswer(TypedDict):
    """The host's flows by direction, without those of the DPU itself."""

    inbound: FlowsAnswer
    outbound: FlowsAnswer


class SettingsAnswer(TypedDict):
    """The card's firmware settings. An unknown value is missing. `restriction` is `Restricted` or `NotConfirmed`."""

    tool: str
    device: str
    mode: str
    current: dict[str, int]
    nextBoot: dict[str, int]
    notNeeded: list[str]
    error: str
    restriction: str
    rshimDisabled: bool
    restrictionError: str


class CardAnswer(TypedDict):
    """The card's links, firmware and health."""

    uplink: LinkAnswer | None
    ports: list[LinkAnswer]
    functions: list[FunctionAnswer]
    flows: FlowsAnswer | None
    hostFlows: HostFlowsAnswer | None
    members: list[LinkAnswer]
    podFunctions: int | None
    settings: SettingsAnswer | None
    unseen: list[UnseenAnswer]


class PlanAnswer(_Document):
    """The current plan, as printed by `dpu-agent apply --dry-run -o json`."""

    stage: str
    configuration: dict[str, str] | None
    changesNeeded: bool


class StatusAnswer(_Document):
    """The DPU's status, as printed by `dpu-agent status -o json`."""

    source: str
    state: str
    reason: str
    message: str
    ready: bool
    heartbeatAgeSeconds: float | None
    reportError: str
    reportAgeSeconds: float | None
    cardAgeSeconds: float | None
    hardwareOffloadAgeSeconds: float | None
    settingsAgeSeconds: float | None
    readingSettings: bool
    hostPfMacs: list[str]
    hardwareOffload: OffloadAnswer | None
    card: CardAnswer
    failures: list[FailureAnswer]

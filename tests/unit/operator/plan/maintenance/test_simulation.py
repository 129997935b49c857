"""For any order of events, no drain disconnects a host that is in use, and the initial state is restored."""

import pytest
from hypothesis import Phase, given, settings
from hypothesis import strategies as st

from tests.unit.operator.plan.maintenance.drain_simulation import DPUS, Simulation

PROGRESS = ("undisturbed", "undisturbed", "operator", "drain", "drain", "gates", "agent", "ovnkube", "schedule")
FAULT_EVENTS = (
    "uncordon",
    "uncordon",
    "let_go",
    "pool",
    "host_breaks",
    "administrator",
    "administrator",
    "budget",
    "network",
    "switch",
    "time_passes",
    "kubelet",
)
EVENT_LISTS = st.lists(
    st.tuples(
        st.sampled_from(PROGRESS * 3 + FAULT_EVENTS),
        st.sampled_from(DPUS[:1] * 4 + DPUS),  # mostly the same DPU, so that its drain gets far
        st.sampled_from([*range(16), *[1] * 16]),
    ),
    min_size=60,
    max_size=60,
)


MANY = settings.get_current_profile_name() == "many"
PHASES = tuple(phase for phase in Phase if MANY or phase is not Phase.shrink)
"""Shrinking to the shortest failing case takes minutes."""


def end(world, events):
    for event, dpu, how in events:
        world.run_event(event, dpu, how)
    world.settle()
    assert world.leftovers() == []
    assert not world.drains


@pytest.mark.exhaustive
@settings(max_examples=300 if MANY else 25, phases=PHASES)
@given(st.sampled_from([1, 2]), st.booleans(), st.booleans(), EVENT_LISTS)
def test_hosts_in_use_stay_connected_and_are_restored(most, late, abandoned, events):
    end(Simulation(most=most, late=late, abandoned=abandoned), events)


@pytest.mark.exhaustive
@settings(max_examples=300 if MANY else 25, phases=PHASES)
@given(st.sampled_from([1, 2]), st.booleans(), EVENT_LISTS, st.integers(0, 60), st.integers(0, 60))
def test_hosts_stay_connected_during_deletion(most, late, events, begins, helped):
    # Now and then an administrator gives a host its own network.
    events[helped::5] = [("label", dpu, how) for _, dpu, how in events[helped::5]]
    end(Simulation(most=most, late=late), [*events[:begins], ("delete", DPUS[0], 0), *events[begins:]])


def test_cordoned_node_with_its_own_network_delays_no_drain():
    world = Simulation(most=1)
    end(world, [("delete", DPUS[0], 0), ("administrator", DPUS[0], 0)])
    assert world.cordoned == {"host-0"}


CUTS_OFF = {
    "uncordoned between its drain and its reboot": [
        *[("drain", 1)] * 3,
        ("undisturbed", 1),
        ("drain", 1),
        ("uncordon", 1),
        ("gates", 1),
        ("gates", 1),
        ("undisturbed", 1),
        ("schedule", 0),
    ],
    "drained again at once": [("drain", 2), ("drain", 3), ("uncordon", 1), ("undisturbed", 7), ("drain", 6)],
    "drained before it has its next gate": [
        ("drain", 6),
        ("drain", 12),
        ("undisturbed", 0),
        ("uncordon", 1),
        ("drain", 14),
        ("operator", 3),
        ("schedule", 1),
    ],
    "drains switched off and on": [("switch", 8), ("switch", 12)],
}
"""Cases that random runs rarely reach, or that exposed a slightly wrong plan."""


@pytest.mark.parametrize("case", CUTS_OFF)
@pytest.mark.parametrize("late", [False, True])
def test_fixed_cases_keep_the_invariants(case, late):
    end(Simulation(late=late), [(event, DPUS[0], how) for event, how in CUTS_OFF[case]])

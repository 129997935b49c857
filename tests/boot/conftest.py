"""Fixtures: a machine with the DPU's files, and a registry with fake agent images."""

from collections.abc import Callable

import pytest

from tests.boot.script_sandbox import NEEDS, Machine, push
from tools.images.registry_server import plain_registry
from tools.programs import workstation

Agents = Callable[..., str]
"""Pushes a fake agent, given a name and a shell script, and returns its image reference."""


@pytest.fixture(scope="module")
def registry(tmp_path_factory):
    with plain_registry(tmp_path_factory.mktemp("registry")) as made:
        yield made


@pytest.fixture(scope="module")
def agents(registry):
    workstation.require(NEEDS)
    made = {}

    def agent(name, script='echo "$0 $*"', *, shell=True):
        if name not in made:
            made[name] = push(registry, name, script, shell=shell)
        return made[name]

    return agent


@pytest.fixture
def machine(tmp_path, registry):
    made = Machine(tmp_path)
    made.trust(registry.host)
    yield made
    made.stop()

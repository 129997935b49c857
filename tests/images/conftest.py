"""Build both images before the first test."""

import pytest

from tools.images import archives


@pytest.fixture(scope="session", autouse=True)
def _built():
    archives.agent_archive()
    archives.operator_archive()

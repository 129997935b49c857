"""Fixtures: an installation on real nodes, one for each module, because its network is that of the test's thread."""

import pytest

from tests.nodes.node_site import opened, serve_one_host


@pytest.fixture(scope="module")
def installed(tmp_path_factory):
    with opened(tmp_path_factory.mktemp("site")) as made:
        serve_one_host(made)
        yield made


@pytest.fixture
def site(installed):
    """An installation that is Ready. Each test repairs what it breaks."""
    installed.wait_ready()
    return installed

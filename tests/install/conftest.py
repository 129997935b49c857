"""A cluster in which the operator is not installed yet."""

import pytest

from tests.install.install_site import openshift_site


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    with openshift_site(tmp_path_factory.mktemp("site")) as made:
        yield made

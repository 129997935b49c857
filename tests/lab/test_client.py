"""The lab's own client, with an API server that has just started."""

from unittest.mock import Mock

import pytest

from tools.lab.cluster.client import ApiError, Client


def answering(*answers):
    return Mock(Client, request=Mock(side_effect=answers))


def test_a_list_waits_for_a_cache_that_is_still_filled():
    client = answering(ApiError(429, "TooManyRequests", "storage is (re)initializing"), {"items": [{}]})
    assert Client.list(client, "v1/Node") == [{"apiVersion": "v1", "kind": "Node"}]


def test_any_other_refusal_of_a_list_is_raised():
    with pytest.raises(ApiError, match="Forbidden"):
        Client.list(answering(ApiError(403, "Forbidden", "no"), {"items": []}), "v1/Node")

"""The lab's client, against an API server that has just started."""

from unittest.mock import Mock

import pytest

from tools.lab.cluster.client import ApiError, Client


def client_returning(*responses):
    return Mock(Client, request=Mock(side_effect=responses))


def test_list_retries_while_cache_initializes():
    client = client_returning(ApiError(429, "TooManyRequests", "storage is (re)initializing"), {"items": [{}]})
    assert Client.list(client, "v1/Node") == [{"apiVersion": "v1", "kind": "Node"}]


def test_list_raises_other_errors():
    with pytest.raises(ApiError, match="Forbidden"):
        Client.list(client_returning(ApiError(403, "Forbidden", "no"), {"items": []}), "v1/Node")

"""Listing objects as tables."""

import pytest

from dpu_operator.kinds import POD
from dpu_operator.kube.errors import Unreachable
from dpu_operator.kube.tables import Tables
from tests.wire.test_client import responding


async def test_rows_are_keyed_by_column_name(server, access):
    table = {"kind": "Table", "columnDefinitions": [{"name": "Name"}, {"name": "Ready"}]}
    server.on_list.append(responding(200, table | {"rows": [{"cells": ["a", "6/6"], "object": None}]}))
    server.on_list.append(responding(200, table | {"rows": None}))
    async with Tables(access) as tables:
        assert await tables.rows(POD, label_selector="app=x") == [{"Name": "a", "Ready": "6/6"}]
        assert await tables.rows(POD, label_selector="app=x") == []
    request = server.requests[0]
    assert (request.path, request.query) == ("/api/v1/pods", {"labelSelector": "app=x", "includeObject": "None"})
    assert request.headers["accept"] == "application/json;as=Table;g=meta.k8s.io;v=v1"


@pytest.mark.parametrize("body", [{"kind": "PodList", "metadata": {}, "items": []}, {"columnDefinitions": [1]}])
async def test_non_table_response_is_unreachable(server, access, body):
    server.on_list.append(responding(200, body))
    async with Tables(access) as tables:
        with pytest.raises(Unreachable, match="not a table"):
            await tables.rows(POD, label_selector="app=x")

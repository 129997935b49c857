"""Lists objects in the table format of `kubectl get`, which can be a hundred times smaller than the objects."""

from collections.abc import Mapping
from urllib.parse import quote

from multidict import CIMultiDict

from dpu_operator.kinds import Kind, Obj
from dpu_operator.kube.client import Cluster
from dpu_operator.kube.errors import Unreachable

ACCEPT = "application/json;as=Table;g=meta.k8s.io;v=v1"
Row = Mapping[str, object]
"""One object's cells by column name, including the columns of `-o wide`."""


class Tables(Cluster):
    """A client that requests only tables."""

    async def rows(self, kind: Kind, *, label_selector: str) -> list[Row]:
        """Return the rows of all matching objects in all namespaces. Rows contain neither namespace nor labels."""
        query = f"labelSelector={quote(label_selector, safe='')}&includeObject=None"
        return _rows(await self._call("GET", kind.path(None, None), query))

    def _headers(self) -> CIMultiDict[str]:
        headers = super()._headers()
        headers["Accept"] = ACCEPT
        return headers


def _rows(table: Obj) -> list[Row]:
    try:
        names = [column["name"] for column in table["columnDefinitions"]]
        return [dict(zip(names, row["cells"], strict=True)) for row in table["rows"] or ()]
    except (KeyError, TypeError, ValueError):
        pass
    raise Unreachable("the response is not a table", sent=True)

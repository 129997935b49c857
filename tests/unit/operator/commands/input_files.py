"""Writes the files and folders that commands read, and checks how they are rejected."""

import pytest
import yaml

from dpu_shared.errors import UserError
from tests.unit.docpages import ROOT

CRD = ROOT / "charts/dpu-network-operator/crd/ovnkubeconfigs.dpu.openshift.io.yaml"
CONFIG = "apiVersion: dpu.openshift.io/v1\nkind: OVNKubeConfig\nmetadata: {name: cluster}\nspec:\n"
MINIMAL = CONFIG + "  kubeConfigFile: k\n  poolName: dpu\n"


def file(folder_, text, name="object.yaml"):
    path = folder_ / name
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(text if isinstance(text, bytes) else text.encode())
    return path


def refusal(call, *arguments):
    with pytest.raises(UserError) as caught:
        call(*arguments)
    assert caught.value.message.endswith(".")
    assert caught.value.hint.endswith(".")
    assert caught.value.__cause__ is None
    return caught.value


def inspected(target, objects):
    """Write the objects as `oc adm inspect` does: typed lists for the core group, one file per object otherwise."""
    lists = {}
    for ref, obj in objects.items():
        group = ref.kind.group or "core"
        root = target / "namespaces" / ref.namespace if ref.namespace else target / "cluster-scoped-resources"
        if ref.namespace and not ref.kind.group:
            bare = {k: v for k, v in obj.items() if k not in ("apiVersion", "kind")}
            lists.setdefault(root / group / f"{ref.kind.plural}.yaml", []).append(bare)
            kind = ref.kind.kind
            text = {"apiVersion": "v1", "kind": f"{kind}List", "metadata": {"resourceVersion": "1"}}
            file(
                root,
                yaml.safe_dump(text | {"items": lists[root / group / f"{ref.kind.plural}.yaml"]}),
                f"{group}/{ref.kind.plural}.yaml",
            )
        else:
            file(root, "---\n" + yaml.safe_dump(obj), f"{group}/{ref.kind.plural}/{ref.name}.yaml")
    file(target, "collected\n", "timestamp")
    file(target, "<html>", "event-filter.html")
    return target

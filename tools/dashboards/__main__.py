"""Generate the dashboard manifests that the chart ships."""

import json
import sys

from tools.bundle import text
from tools.dashboards import console, grafana
from tools.dashboards.fleet import FLEET
from tools.lab.cluster.client import Object
from tools.lab.stage import CHARTS

FOLDER = CHARTS / "dashboards"


def manifests() -> dict[str, Object]:
    """Return the ConfigMaps by file name. The console reads one fixed namespace; Grafana's sidecar selects by label."""
    name = f"dpu-network-operator-{FLEET.name}"
    return {
        "console.yaml": _config_map(
            {
                "name": name,
                "namespace": "openshift-config-managed",
                "labels": {"console.openshift.io/dashboard": "true"},
            },
            console.model(FLEET),
        ),
        "grafana.yaml": _config_map({"name": name, "labels": {"grafana_dashboard": "1"}}, grafana.model(FLEET)),
    }


def _config_map(meta: Object, model: Object) -> Object:
    data = {f"{FLEET.name}.json": json.dumps(model, indent=1) + "\n"}
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": meta, "data": data}


def main() -> int:
    for name, manifest in manifests().items():
        (FOLDER / name).write_text("# Made by `make dashboards` from tools/dashboards/fleet.py.\n" + text(manifest))
    return 0


if __name__ == "__main__":
    sys.exit(main())

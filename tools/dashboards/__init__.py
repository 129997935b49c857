"""Generator for the DPU fleet dashboards.

`fleet.py` defines the dashboard once, using the types in `panels.py`. `console.py` and `grafana.py` convert it for the
OpenShift console and for Grafana, and `picture.py` draws it as SVG. `make dashboards` writes the manifests that the
chart ships.
"""

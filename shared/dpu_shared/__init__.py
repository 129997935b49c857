"""Code shared by the operator and the agent.

The contract between the two programs is defined here: `host_config` is what the operator sends to a DPU, `node_report`
is what the agent reports back, and `steps` ranks how disruptive a change is. The other modules give both programs the
same errors, console output, log format, kubeconfig parsing and TLS settings. This package imports neither program and
opens no network connections.
"""

__version__ = "0.5.0"
"""The only source of the version. The packages and images read it, and `make bundle` copies it to chart and bundle."""

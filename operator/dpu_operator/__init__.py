"""The operator, which runs in the infra cluster, and the `dpu-operator` command.

| package | job |
| --- | --- |
| `controller` | the running operator: one reconcile loop for each OVNKubeConfig, which calls the next four in order |
| `observe` | takes a snapshot of both clusters |
| `plan` | computes the desired objects and the conditions from it, without any I/O |
| `apply` | writes the differences |
| `report` | publishes status, Events and metrics |
| `hosts` | prepares, hands over, verifies and takes back hosts, for the controller and for the commands |
| `commands` | the subcommands of `cli`. They reuse `observe` and `plan`, so they reach the operator's conclusions |
| `kube`, `registry` | the clients for API servers and for image registries |
| `model` | the data types and helpers that all others share |
"""

from dpu_shared import __version__ as __version__

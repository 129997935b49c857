"""Computes the desired state from the observed state, with no I/O, clock, randomness or logging.

`compose.plan()` takes a snapshot of both clusters and returns the steps to perform and the conditions to report.
Because it is pure, the operator, the commands and the tests all run the same code. It first computes a `layout` (which
DPU serves which host, and the objects for their pods), and then adds everything that depends on health and time. Each
of these subpackages uses only those after it: conditions, pods, ovnkube, nodes, tenant.
"""

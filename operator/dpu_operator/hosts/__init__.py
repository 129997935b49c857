"""Prepares a tenant's hosts for their DPUs, and hands them over or takes them back.

`observe` reads the tenant, and `plan` computes objects, checks and steps without any I/O. `plan.schedule` decides which
host may start, and `transition` carries out the steps for one host. `observer` gives all of them one shared view of the
clusters, so that the number of requests grows only linearly with the number of hosts.

Two loops run that code. `rollout` is that of a command, and ends when its hosts have moved. `maintainer` is that of the
operator: it keeps the hosts as `spec.hosts` describes them, and `worker` runs it beside the reconcile loop.
"""

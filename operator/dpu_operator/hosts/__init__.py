"""Prepares a tenant's hosts for their DPUs, and hands them over or takes them back.

`observer` gives all hosts one shared view of both clusters, so that the number of requests grows only linearly with the
number of hosts. `tenant_reader`, `readiness_reader` and `inventory` each read one part of the tenant. `plan` computes
objects, checks and steps without any I/O. `plan.schedule` decides which host may start, and `transition` carries out
the steps for one host.

Two loops run that code. `command_loop` exits when the command's hosts have moved. `operator_loop` runs beside the
reconcile loop and repeats `operator_pass`, which keeps the hosts as `spec.hosts` describes them. That module has the
table of a host's states, and `operator_checks` repeats the checks of those that have not started.
"""

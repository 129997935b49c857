"""Prepares a tenant's hosts for their DPUs, and hands them over or takes them back.

`observe` reads the tenant, and `plan` computes objects, checks and steps without any I/O. `rollout` decides when each
host starts, and `transition` carries out the steps for one host. `observer` gives all of them one shared view of the
clusters, so that the number of requests grows only linearly with the number of hosts.

The command `hosts` and the operator both run that code, and `mover` has what differs between them. In the operator,
`worker` follows `spec.hosts`, and starts a `session` whenever there are hosts to move.
"""

"""`dpu-operator hosts`: prepares a tenant's hosts for their DPUs, and hands them over or takes them back.

This is a command and not part of the operator, because it needs the permissions of the tenant's administrator.
`observe` reads both clusters, and `plan` computes the objects and steps without any I/O. `hosts` prints or applies the
objects that all hosts need. `move_hosts` is the command that hands hosts over or takes them back: `rollout` decides
when each host starts, and `transition` carries out the steps for one host. `observer` gives all of them one shared view
of the clusters, so that the number of requests grows only linearly with the number of hosts.
`arguments` defines the verbs, and `released` maps the flags of earlier releases to them.
"""

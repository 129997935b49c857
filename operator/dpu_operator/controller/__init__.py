"""The running operator: everything that decides when the four phases run, and for which resource.

`app` starts kopf, which `watchdog` supervises, and hands each OVNKubeConfig to the `controller`. That keeps one loop
for each resource (`reconcile`). `wakeups` decides when a loop runs, `planner` whether its plan covers all DPUs, and
`deletion` takes over when the resource is deleted. `probes` and `metrics_server` are the pod's two servers.
"""

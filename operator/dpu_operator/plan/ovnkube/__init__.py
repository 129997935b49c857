"""Plans the objects that run ovnkube-node on the DPUs.

`namespace_objects` assembles them from the copies of tenant objects (`tenant_copies`), the DPUs' ovnkube.conf
(`settings`, `flags`), the bootstrap kubeconfig, the image (`image` and its helpers) and the `daemonset`. All functions
are pure. If an input is unknown or invalid, the plan keeps the existing object and reports a problem, so working pods
are never replaced by pods that cannot start.
"""

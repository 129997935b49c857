"""`dpu-operator init`: prepares the infra cluster's DPUs for a tenant, and writes the tenant's OVNKubeConfig to a file.

`observe` reads the cluster, `plan` decides without any I/O, `apply` changes the cluster, and `init` shows the plan and
runs it. Nothing is remembered between runs, so a second run continues an interrupted one.
"""

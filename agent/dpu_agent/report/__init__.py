"""Reports to the operator through annotations on the DPU's Node.

`node_reporter` decides when to write, and `node_patch` sends the patch with the credentials that `kubelet` reads from
the machine, so the agent needs no service account. `tenant_api` adds whether the DPU can reach the tenant's API server.
Both use the small client in `https` instead of a Kubernetes library.
"""

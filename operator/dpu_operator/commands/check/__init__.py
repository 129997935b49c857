"""`dpu-operator check`: a tenant's kubeconfig (`check`), or with `-f` all that a resource needs (`prerequisites`)."""

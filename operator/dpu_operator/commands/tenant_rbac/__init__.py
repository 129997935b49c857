"""`dpu-operator tenant-rbac`: the accounts that the operator and the DPUs need in a tenant."""

"""`dpu-operator tenant-rbac`: prints the accounts that the operator and the DPUs need in a tenant.

The operator cannot grant itself permissions, so the tenant's administrator applies this output. `tenant_rbac`
determines the tenant's release and nodes, and `rbac_objects` renders the objects without any I/O.
"""

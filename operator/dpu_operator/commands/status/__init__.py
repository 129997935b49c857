"""`dpu-operator status` and `explain`: show the health of DPUs and their hosts.

Both commands read the clusters directly, so they also work while the operator is down. `fleet_reader` reads infra
and several tenants concurrently, `plan` evaluates that snapshot with the operator's own code, and `status` and
`explain` format the resulting health records.
"""

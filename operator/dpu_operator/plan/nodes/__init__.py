"""Maps each DPU to the tenant node of its host, and builds the per-DPU variables for its pod.

`plan.pool_mapping.map_pool` is the entry point, and `bindings` keeps a DPU with certificates from changing its host.

`mapping` takes the tenant node from an annotation, from ConfigMap env-overrides (`overrides`) or from matching MAC
addresses (`mac_addresses`), and ensures that no two DPUs share a node. `variables` writes the result to ConfigMap
ovnkube-node-env, which is also how the mapping survives a restart of the operator. `labels` and `unread` detect typing
mistakes, `host_label` checks that a host is handed over, and `events` reports on each DPU's Node.
"""

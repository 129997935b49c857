"""`dpu-operator add-tenant`: sets up a tenant in both clusters, or renews its tokens and admits new hosts.

`observe` reads both clusters as their administrators, `desired_state` computes the objects and the checks without any
I/O, and `add_tenant` shows them and writes. The objects are those of the manual steps, so the two ways can be mixed.
`admission` decides which hosts the DPUs may act for, and `endpoint` what the Secrets contain beside a token.
`host_consent` adds what `spec.hosts` needs in the tenant, on request.
"""

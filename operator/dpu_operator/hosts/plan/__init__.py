"""Pure planning for the tenant's hosts.

`compose` builds the objects that a tenant needs before any host can use its DPU. `hand_over` and `take_back` list the
phases that move one host to its DPU's network and back, and `checks` decides beforehand whether that can succeed.
Everything is derived from what the clusters show now, so an interrupted command resumes when it is run again.
"""

"""Drains a host before its DPU goes down, and returns the host to service afterwards.

A host has no network while its DPU is down. `gate` puts a pod with a finalizer on each DPU, which blocks a drain of the
DPU until its host is empty. `cases` collects the state of each DPU and host from both clusters, `stages` derives a
stage from that state, `steps` turns the stages into writes, and `host_drains` adds all that to the plan. All state is
kept on Kubernetes objects, so a restarted operator continues where the last one stopped. `reboots` handles pods that
lost their network because a DPU rebooted without a drain. A host that still has its own network is drained for its
hand-over instead, and the operator only passes that on to the agent. `taints` keeps pods off a host whose DPU has
failed.
"""

"""Rollout and diagnosis of the ovnkube-node pods on the DPUs.

`rollout` decides when the DPUs follow an upgrade of the tenant. `pace` pauses the DaemonSet's rolling update until the
updated DPUs serve their hosts, which `serving` determines. `waiting` finds those that do not, and `unready_pod`
explains why a pod is not ready. It uses the pod's status, the known error messages of ovnkube (`symptoms`, `diagnosis`)
and the agent's report on the network (`underlay`). `admission` checks that the namespace allows privileged pods.
"""

"""Delivers the agent and the host configuration to the DPUs, and tracks their rollout.

On OpenShift the operator writes one MachineConfig for each pool (`machineconfig`, validated by `ignition`), and the
machine-config-operator rolls it out. `pool_state` and `pool_stall` interpret its progress, and `disruption` predicts
whether a change reboots the DPUs. Other clusters run the agent as a DaemonSet (`agent_daemonset`, `agent_rollout`).
`by_kind` selects between the two, and `conflict` ensures that only one OVNKubeConfig manages a pool.
"""

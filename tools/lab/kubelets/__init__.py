"""Simulated kubelets: nodes without machines, and pods without containers.

The API server, the scheduler and the controllers are real. `kubelet` writes the status of a pod or a Node, `runner`
does so for a whole cluster, `server` serves logs and commands, and `faults` makes pods and nodes fail.
"""

"""Proves a host's network with real traffic.

`probe` is the program that runs in short-lived pods, in the tenant's own ovnkube image. `probe_objects` chooses the
nodes and renders the pods, and `diagnosis` turns the probe's results into one line per check; both are pure. `traffic`
runs the pods in a temporary namespace, and `offload` counts their flows on the DPU.
"""

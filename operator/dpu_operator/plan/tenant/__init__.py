"""Determines what a tenant runs from the tenant's own objects.

`topology` detects the release and the kind of OVN deployment, and whether a DPU can join it. `node_identity` decides
how ovnkube authenticates. `ovnkube_conf` and `start_script` parse the settings that the DPUs must share with the
tenant's nodes. The tenant is not trusted, so the parsers execute nothing and limit their input.
"""

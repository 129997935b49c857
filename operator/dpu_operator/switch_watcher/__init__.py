"""The program that runs beside ovnkube on a DPU, and keeps ovnkube and the switch consistent.

The operator does not import it, but puts these files into the ConfigMap of the pod's scripts. So it is rolled out with
the pod, and works while the agent is stopped or has another version.

It runs on the Python of the tenant's ovnkube image, which is 3.6 up to release 4.12. Use only that version's syntax and
standard library, and relative imports.
"""

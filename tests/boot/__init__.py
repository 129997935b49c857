"""Tests of the scripts that the MachineConfig installs on a DPU (`systemd/`), with real podman, registry and mounts."""

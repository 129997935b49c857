"""What `init` decides: the resource, the obstacles, and the changes to the DPUs' Nodes and pods."""

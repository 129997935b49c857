"""`dpu-operator verify`: the command line for `hosts.verify`."""

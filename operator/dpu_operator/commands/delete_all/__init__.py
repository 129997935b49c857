"""`dpu-operator delete-all`: deletes every OVNKubeConfig before the operator is uninstalled."""

"""What `dpu-operator gather` reads: objects of both clusters, logs, and what the DPUs say of themselves. It writes nothing."""

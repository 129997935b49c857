"""`dpu-operator status` and `explain`. `fleet` reads all clusters, and `plan` evaluates each DPU."""

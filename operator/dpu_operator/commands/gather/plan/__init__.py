"""What `dpu-operator gather` saves for support: where each object goes, and what must not leave the clusters."""

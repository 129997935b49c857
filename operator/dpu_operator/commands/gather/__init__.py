"""`dpu-operator gather`: `observe` reads the clusters, `plan` redacts, and `destinations` and `page` write."""

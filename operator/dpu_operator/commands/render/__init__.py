"""`dpu-operator render`: the operator's plan, from folders of YAML instead of clusters."""

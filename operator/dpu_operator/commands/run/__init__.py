"""`dpu-operator run`: starts the operator."""

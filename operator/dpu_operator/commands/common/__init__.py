"""Code that several commands share.

`arguments` defines common options, `prompt` gets a confirmation, and `infra_cluster` turns API failures into errors
with a remedy. `snapshot` reads both clusters once into the structures that the operator builds from its watches, so
commands can run the operator's own plan.
"""

"""Code that several commands share.

`arguments` defines common options, `infra_cluster` turns API failures into errors with a remedy, and `snapshot` reads
both clusters once into the structures that the operator builds from its watches. Commands can therefore run the
operator's own plan.
"""

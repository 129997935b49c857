"""`dpu-operator hosts`: the command line for the package `hosts`, with the permissions of the tenant's administrator.

`arguments` defines the verbs, and `superseded_flags` maps the flags of earlier releases to them.
"""

"""`dpu-operator render`: runs the operator's plan on folders of YAML files instead of live clusters.

The plan is a pure function of observed objects. `folder` builds that input from files, `render` adds placeholders for
what files cannot provide (credentials and image digests), and `output` prints the result.
"""

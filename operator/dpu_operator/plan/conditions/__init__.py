"""The conditions in the status of an OVNKubeConfig.

Each condition has a module of its name, with a pure function that returns its status, reason and message. A message
states the first cause and what to do about it. `evaluate` calls these functions with a `Situation`, which contains the
observed clusters and the plan's intermediate results. `summary` then derives Available, Progressing and Degraded from
the other conditions, by whether their reasons are transient or need an administrator.
"""

"""The data types that the agent's packages share. They do no I/O, and most are immutable.

`observation` describes the machine's state, `steps` the possible changes, `decision` the plan and verdict, `reasons`
the reason codes, and `snapshot` what the running agent publishes.
"""

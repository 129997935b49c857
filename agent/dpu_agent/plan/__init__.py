"""Pure functions that turn an observation into a plan and a verdict.

`preconditions` finds the problems that the agent cannot fix, `compose` lists the required steps and holds back those
that are too disruptive, and `verdict` summarizes both as one state. `ports` and `bridge` interpret the observation for
them. Nothing here does I/O, so a saved observation gives the same plan on any machine.
"""

"""Checks that run before a hand-over or take-back changes anything.

Each check is a pure function of what the clusters report, and yields one or more `Check` results. `preflight` lists
the checks of each direction.
"""

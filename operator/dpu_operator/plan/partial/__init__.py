"""Partial plans, which evaluate only the DPUs that are changing and merely count the rest.

A full plan takes time in proportion to the pool's size, although most DPUs are "at rest": healthy and unchanged
(`at_rest`). A partial plan (`replan`) reuses the layout of the last full plan, and runs the same code on a subset of
the DPUs (`selection`). It must give the same result as a full plan, so any change that could affect the layout
(`layout_inputs`) forces a full one.
"""

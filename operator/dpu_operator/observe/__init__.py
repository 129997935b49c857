"""Reads both clusters into the frozen dataclasses of `model`, and makes no decisions.

`scope` defines which objects are read and which of their fields are kept. The running operator gets them from
`watches`, and commands read them with `once`. Either way, `clusters` assembles them into the input of a plan. Every
result has a `Visibility`, which distinguishes an absent object from one that is forbidden or has not been read yet, so
that an unreachable cluster is never mistaken for an empty one.
"""

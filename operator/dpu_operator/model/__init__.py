"""Immutable data types and helpers that all packages of the operator share.

`clusters` is the input of a plan, `planned` is its output, and `health` describes one DPU and its host. `reasons`
lists every reason, and `kinds` every resource type. Kubernetes objects stay plain dicts (`Obj`), read through `fields`,
because typed models drop unknown fields and copies must be exact. These dicts are shared with the caches, so never
modify one that you did not create.
"""

"""Access to devlink and network links over netlink, with pyroute2.

pyroute2's blocking sockets have no timeout and belong to one thread. Each call therefore opens its own socket, in a
thread that the caller can abandon (see `abandonable.py`). `channel` has the few things that pyroute2 lacks.
"""

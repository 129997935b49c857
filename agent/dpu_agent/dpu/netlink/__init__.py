"""Access to devlink and network links over netlink.

`channel` sends requests with a timeout on a plain socket, and uses pyroute2 only to encode and decode messages.
`devlink` and `links` declare just the attributes that the agent needs, which keeps startup fast.
"""

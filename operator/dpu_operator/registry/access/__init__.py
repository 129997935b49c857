"""The settings for reaching registries: credentials, mirrors, proxies and certificate authorities.

These modules do no I/O. They interpret a cluster's objects as its nodes do, so a lookup finds the image that a node
would pull.
"""

"""Keeps an in-memory view of both clusters up to date with watches.

An `ObjectStore` holds the objects of one list-watch, and a `WatchGroup` runs several against one API server.
`InfraWatches` is shared by all resources. Each OVNKubeConfig has a `ResourceWatches` for its namespace, which starts a
new `TenantWatches` whenever the tenant's kubeconfig changes. Data that can't be watched or changes too often, such as
permissions, Leases and pending pods, is requested on demand. A lost connection never removes objects from the view.
"""

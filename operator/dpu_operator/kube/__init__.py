"""All communication with API servers.

`kubeconfig` turns a kubeconfig into an `Access`: a server and an identity. `client.Cluster` sends single requests with
it, on plain dicts, without retries or a cache. `listwatch` builds a list-and-watch loop on that client, and all loops
for one cluster share a `link.LinkGate`, which tracks whether the cluster is reachable. A tenant's server is untrusted,
so `addresses` restricts where we connect, `budget` limits how much we read, and errors never contain credentials.
"""

"""Looks up images in container registries.

The plan needs the digests and architectures of images, and the components of release images. `resolver` runs these
lookups in the background and caches them, `lookup` tries each mirror in order, `client` implements the OCI distribution
API, and `transport` enforces timeouts and size limits because registries are not trusted. The package never contacts a
cluster: callers pass in pull secrets and mirror sets as plain objects (see `access`).
"""

"""All DPUs of a cluster at a glance: how each one is, and what is the first cause where it is not well."""

"""Turns kubeconfigs into `Access` objects.

There are three sources. A tenant's kubeconfig is untrusted, and `vetting` accepts only a safe subset of the format. An
administrator's kubeconfig is trusted, and `admin_access` loads it as kubectl does. In a pod, `own_cluster` uses the
mounted ServiceAccount.
"""

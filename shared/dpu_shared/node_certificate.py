"""The annotations of a DPU's Node by which its ovnkube gets a first certificate from the tenant, and its limits.

Neither value is secret: the key stays on the DPU. NodeRestriction keeps other kubelets from writing a request here.
"""

import datetime as dt

PREFIX = "dpu.openshift.io/certificate-"
REQUEST = PREFIX + "request"
"""Written by the agent while ovnkube has no valid certificate: a certificate request in PEM format."""
ISSUED = PREFIX + "issued"
"""Written by the operator: the certificate for that request."""
ERROR = PREFIX + "error"
"""Written by the operator: why there is no certificate yet. Without a request, the agent empties all three."""

LIFETIME_HOURS = 24
"""As on the tenant's own nodes (cluster-network-operator, pkg/network/ovn_kubernetes.go).

The operator requests it for the first certificate, ovnkube for each renewal, and the tenant's policy allows no more.
"""
LIFETIME = dt.timedelta(hours=LIFETIME_HOURS)
SIZE_LIMIT = 8192
"""Characters of a request or a certificate. Real ones have about 400 and 1,000."""

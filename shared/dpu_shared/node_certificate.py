"""The annotations of a DPU's Node by which its ovnkube gets a first certificate from the tenant.

Neither value is secret: the key stays on the DPU. NodeRestriction keeps other kubelets from writing a request here.
"""

PREFIX = "dpu.openshift.io/certificate-"
REQUEST = PREFIX + "request"
"""Written by the agent while ovnkube has no valid certificate: a certificate request in PEM format."""
ISSUED = PREFIX + "issued"
"""Written by the operator: the certificate for that request."""
ERROR = PREFIX + "error"
"""Written by the operator: why there is no certificate yet. Without a request, the agent empties all three."""

SIZE_LIMIT = 8192
"""Characters of a request or a certificate. Real ones have about 400 and 1,000."""

"""Made-up tokens of the tenant's service accounts."""

from tests.unit.operator.hostile_kubeconfigs import jwt

DAY = 86400


def token(account, issued, seconds=90 * DAY, uid="uid"):
    start = int(issued.timestamp())
    claims = {"sub": f"system:serviceaccount:dpu-network-operator:{account}", "iat": start, "exp": start + seconds}
    return jwt(claims | {"kubernetes.io": {"serviceaccount": {"uid": uid}}})

"""Makes ovnkube try again to connect the pods that it has rejected while a finished pod had their function.

ovnkube retries only when the Pod object changes (ovn-kubernetes, pkg/node/base_node_network_controller_dpu.go,
watchPodsDPU). Otherwise that happens after two minutes, when the host's request times out.

The requests use ovnkube's own credential. With node identity, it may change only ovnkube's annotations
(pkg/ovnwebhook/podadmission.go), so the change is a space after the JSON of one of them.
"""

import http.client
import json
import logging
import os
from typing import Any, Dict, Optional

from .programs import ProgramError
from .tenant_access import request

logger = logging.getLogger(__name__)

_DETAILS = "k8s.ovn.org/dpu.connection-details"
_CHANGED_MEANWHILE = (http.client.NOT_FOUND, http.client.CONFLICT)


def build_patch(metadata: Dict[str, Any]) -> Optional[Dict[str, Any]]:
    """Return a change without a meaning for a Pending pod, or None if its host has not requested a port."""
    details = metadata.get("annotations", {}).get(_DETAILS)
    if not details:
        return None
    changed = details.rstrip() if details.endswith(" ") else details + " "
    # The version keeps this from overwriting the details of a newer sandbox.
    return {"metadata": {"resourceVersion": metadata["resourceVersion"], "annotations": {_DETAILS: changed}}}


def retry_waiting_pods(node: str) -> None:
    pending = _request(f"/api/v1/pods?resourceVersion=0&fieldSelector=spec.nodeName={node},status.phase=Pending")
    for pod in pending.get("items") or ():
        patch = build_patch(pod["metadata"])
        if patch:
            namespace = pod["metadata"]["namespace"]
            name = pod["metadata"]["name"]
            logger.info("Making ovnkube check the waiting pod %s/%s again.", namespace, name)
            _request(f"/api/v1/namespaces/{namespace}/pods/{name}/status", json.dumps(patch))


def _request(path: str, patch: str = "") -> Dict[str, Any]:
    try:
        status, body = request(os.environ["ACCESS_DIR"], os.environ["NODE_PAIR"], path, patch)
        if status == http.client.OK:
            return dict(json.loads(body))
    except (OSError, ValueError, http.client.HTTPException) as error:
        raise ProgramError(f"the request to the tenant's API server failed ({error})") from error
    if status in _CHANGED_MEANWHILE:
        return {}
    raise ProgramError(f"the tenant's API server responded to {path} with status {status}")

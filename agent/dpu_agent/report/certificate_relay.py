"""Passes ovnkube's certificate request to the Node, and the operator's response back.

The pod has no credential for the infra cluster. Its side is in the operator's manifests/scripts/certificate.sh.
"""

import contextlib
import logging
import time
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from dpu_agent.paths import below, regular_file
from dpu_shared.node_certificate import ERROR, ISSUED, REQUEST, SIZE_LIMIT

logger = logging.getLogger(__name__)

FOLDERS = ("/var/lib/ovn-ic/etc/ovnkube-node-certs", "/etc/openvswitch/ovnkube-node-certs")
"""The pod's folder for certificates, with interconnect and in release 4.14."""
ABANDONED_AFTER = 60.0
"""Seconds. A waiting pod touches its request every few seconds, and one that was killed leaves the file behind."""
POLL_FOR = 30.0
"""Seconds after which only heartbeats look for the response. A fleet without an operator must not flood the API."""


class CertificateRelay:
    """Used only by the thread that writes the report. `root` is where the machine's file system is mounted."""

    def __init__(self, root: Path) -> None:
        self._root = root
        self._published = ""
        self._published_at = 0.0

    def is_due(self) -> bool:
        """Return whether to patch the Node before the next heartbeat."""
        _, request = self._request()
        return request != self._published or (bool(request) and time.monotonic() - self._published_at < POLL_FOR)

    def annotations(self) -> dict[str, str]:
        """Return what to add to the next patch."""
        _, request = self._request()
        return {REQUEST: request} if request else dict.fromkeys((REQUEST, ISSUED, ERROR), "")

    def receive(self, annotations: Mapping[str, Any]) -> None:
        """Give the pod the certificate from the patched Node's annotations. The pod checks that it is for its key."""
        if (published := annotations.get(REQUEST, "")) != self._published:
            self._published = published
            self._published_at = time.monotonic()
        folder, _ = self._request()
        if folder is None or not (issued := annotations.get(ISSUED)):
            return
        try:
            (folder / "issued.new").write_text(issued[:SIZE_LIMIT], encoding="utf-8")
            (folder / "issued.new").replace(folder / "issued.crt")
        except OSError as error:
            logger.warning("ovnkube's certificate could not be stored in %s: %s.", folder, error.strerror)

    def _request(self) -> tuple[Path | None, str]:
        for folder in FOLDERS:
            with contextlib.suppress(OSError):
                path = below(self._root, folder) / "request.csr"
                if abs(time.time() - path.stat().st_mtime) < ABANDONED_AFTER:
                    return path.parent, (regular_file(path, SIZE_LIMIT) or b"").decode("ascii", "replace")
        return None, ""

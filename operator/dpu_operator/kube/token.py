"""Supplies the Authorization header, and follows a token file that is rotated."""

import time
from dataclasses import dataclass
from pathlib import Path

from dpu_operator.kube.access import Access
from dpu_operator.kube.errors import Unreachable

TOKEN_AGE = 60.0
"""Seconds after which a token file is read again."""


@dataclass(slots=True, repr=False)
class BearerToken:
    """The current token, if any. A token file is read again after TOKEN_AGE, and after a 401."""

    access: Access
    value: str = ""
    read_at: float = float("-inf")

    def header(self) -> dict[str, str]:
        source = self.access.login.credential if self.access.login else self.access
        if self.access.token_file and time.monotonic() - self.read_at > TOKEN_AGE:
            self._read()
        elif not self.access.token_file:
            self.value = source.token
        return {"Authorization": f"{source.auth_scheme} {self.value}"} if self.value else {}

    def renewed(self, sent: str) -> bool:
        """Return whether the token now differs from the header that was sent, so that a retry may work."""
        if self.access.token_file and sent == f"{self.access.auth_scheme} {self.value}":
            self._read()
        return bool(self.value) and sent != f"{self.access.auth_scheme} {self.value}"

    def _read(self) -> None:
        try:
            self.value = Path(self.access.token_file).read_text(encoding="utf-8").strip()
        except (OSError, ValueError):
            if not self.value:
                unreadable = Unreachable("the token file of our own account cannot be read")
            else:
                return  # the kubelet is replacing the file, and the old token is still valid
        else:
            self.read_at = time.monotonic()
            return
        raise unreadable

"""The bearer token of an account, as it is now."""

import time
from dataclasses import dataclass
from pathlib import Path

from dpu_operator.kube.access import Access
from dpu_operator.kube.errors import Unreachable

TOKEN_AGE = 60.0
"""Seconds after which a token file is looked at again."""


@dataclass(slots=True, repr=False)
class BearerToken:
    """The bearer token, if any; one from a file is read again when it is a minute old, and after a 401."""

    access: Access
    value: str = ""
    read_at: float = float("-inf")

    def header(self) -> dict[str, str]:
        if self.access.token_file and time.monotonic() - self.read_at > TOKEN_AGE:
            self._read()
        elif not self.access.token_file:
            self.value = self.access.token
        return {"Authorization": f"{self.access.auth_scheme} {self.value}"} if self.value else {}

    def renewed(self, sent: str) -> bool:
        """Whether there is another token by now than the one in the header of a request, so that one more try makes sense.

        Another request may have read it meanwhile.
        """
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
                return  # kubelet swaps the file; the old token is good for a while
        else:
            self.read_at = time.monotonic()
            return
        raise unreadable

"""Why a host can't be prepared."""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Obstacle:
    """What is wrong, and what to do, a sentence each. Without a host it concerns the whole tenant."""

    what: str
    remedy: str
    host: str = ""

    @property
    def message(self) -> str:
        """Both sentences."""
        return f"{self.what} {self.remedy}"

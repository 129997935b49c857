"""A build hook that derives the root package's metadata from the members' pyproject.toml files."""

import sys
from pathlib import Path
from typing import Any

from hatchling.metadata.plugin.interface import MetadataHookInterface

try:
    import tomllib
except ModuleNotFoundError:  # pip runs this hook before it checks `requires-python`
    sys.exit("error: This package needs Python 3.11 or newer. On a DPU, run `sudo agent/install.sh`, which gets one.")

_CONSOLE_LIBRARIES = ("pyroute2", "pyudev", "pydantic", "typing-extensions")


class Members(MetadataHookInterface):
    """Builds the root package's dependencies and scripts from `shared`, `operator` and `agent`.

    The operator's libraries, and those that the agent needs to observe a machine or replay an observation, are always
    installed. The agent's other libraries are in the `agent` extra, because one of them has no wheel and DPUs run the
    service from its image.
    """

    def update(self, metadata: dict[str, Any]) -> None:
        """See `MetadataHookInterface`."""
        shared, operator, agent = (self._member(name) for name in ("shared", "operator", "agent"))
        console_libraries = [wanted for wanted in _libraries(agent) if wanted.startswith(_CONSOLE_LIBRARIES)]
        metadata["dependencies"] = _libraries(shared) + _libraries(operator) + console_libraries
        metadata["optional-dependencies"] = {
            "agent": [each for each in _libraries(agent) if each not in console_libraries]
        }
        metadata["scripts"] = operator["scripts"] | agent["scripts"]

    def _member(self, name: str) -> dict[str, Any]:
        project: dict[str, Any] = tomllib.loads(Path(self.root, name, "pyproject.toml").read_text())["project"]
        return project


def _libraries(member: dict[str, Any]) -> list[str]:
    return [wanted for wanted in member["dependencies"] if wanted != "dpu-shared"]

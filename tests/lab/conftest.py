"""Import the lab's fixtures for its own tests."""

from tests.lab.lab_fixtures import lab, lab_logs, running_lab

__all__ = ["lab", "lab_logs", "running_lab"]

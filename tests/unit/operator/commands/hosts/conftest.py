"""Fixtures for the tests that hand hosts over and take them back."""

from tests.unit.operator.hosts.command_rig import bare, command, operator, served, served_worlds, size, world

__all__ = ["bare", "command", "operator", "served", "served_worlds", "size", "world"]

"""Evaluates the prerequisites of a resource, and those of its tenant's next release."""

"""Reads the YAML and JSON files that users provide, and writes YAML."""

"""Reads the YAML and JSON files that users provide, and writes YAML.

These files have not passed through an API server, and may come from a tenant. `yaml_files` parses them within the
limits of `yaml_limits` and explains common editing mistakes, and `resource_file` validates an OVNKubeConfig with
`crd_schema`. `unneeded` and `yaml_text` exist because PyYAML is too slow for dumps of large clusters.
"""

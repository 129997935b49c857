"""Decides what `dpu-operator gather` writes, without any I/O.

`layout` assigns each object a file. `redaction` removes secrets, using `secret_patterns` to recognize them and
`encoded` to look inside base64 and gzip. `hidden_names` replaces names and addresses. Replacements are derived
from a random key, so they are consistent within one run but cannot be reversed.
"""

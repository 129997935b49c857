"""`dpu-operator gather`: saves the state of both clusters and the DPUs for a support case.

`observe` reads objects, logs and diagnostics, and changes nothing. `plan` removes secrets and chooses file paths
without any I/O, so redaction can be tested on its own. `destinations` writes the folder or archive, and `page` adds an
HTML summary. Anything that cannot be read is reported, and does not stop the command.
"""

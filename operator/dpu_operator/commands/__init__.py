"""The subcommands of `dpu-operator`, each with everything that only it uses.

A command's `arguments` defines its options. It imports the rest only when the command runs, so that `--help` loads
neither kopf nor an API client. A command's `plan` is pure, like that of the operator. `common` and `files` hold what
several commands share. The running operator imports nothing from here.
"""

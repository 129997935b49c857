"""The subcommands of `dpu-operator`, each with everything that only it uses.

A larger command is a package. Its `plan` is pure, like that of the operator. `common` and `files` hold what several
commands share. The running operator imports nothing from here.
"""

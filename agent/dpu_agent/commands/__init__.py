"""The subcommands of `dpu-agent`, one module each.

A command collects its inputs, calls the packages that do the work, and prints the result. `wiring` connects the
commands to the real machine. Imports are slow on a DPU, so each command imports only what it needs.
"""

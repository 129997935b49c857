"""Benchmarks for the operator and the agent.

`python -m tools.bench` starts the lab (two real control planes) and runs `dpu-operator` as a separate process under its
own ServiceAccount. Next to it runs the *floor* (`floor.py`), a minimal client that only copies objects and serves as
the baseline. Both copy objects with the same content in separate namespaces, bypassing the lab's proxy. Results are
ratios within one run, because absolute times are not comparable between machines.
"""

"""Drives observing, planning and applying, either once or continuously.

`once` implements `dpu-agent apply`. For `dpu-agent run`, `daemon` wakes on events and a timer, and runs each iteration
of `reconciler` in a worker thread, with backoff from `retries`. Both use `executor`, which holds a `lock` so that only
one agent changes the machine at a time.
"""

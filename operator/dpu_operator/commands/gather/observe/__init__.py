"""Reads the data for `dpu-operator gather`, without changing anything.

`objects` lists the objects of both clusters, and `outputs` fetches logs and the DPUs' diagnostics. Both limit the
number of concurrent requests, and record individual failures instead of raising them.
"""

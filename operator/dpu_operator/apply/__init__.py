"""Executes the steps of a plan, and makes no decisions of its own.

`executor` writes a plan's objects to the infra cluster with server-side apply. `drain_worker` cordons, drains and
uncordons hosts in the background, because an eviction can be blocked for a long time. `copy_sync` is a fast path
that updates the copy of a changed tenant object without waiting for a plan. Every write is reported back to the
watches, so that the next plan sees its result. A failed step is not retried here: the next plan contains it again.
"""

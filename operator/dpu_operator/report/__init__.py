"""Publishes the result of a plan as status, Events, log lines and metrics.

Nothing here evaluates the clusters: every output formats the same conditions and counts, so they cannot disagree.
`status` and `events` build objects, `status_writer` and `node_events` write them when something has changed, `metrics`
renders the last plan on each scrape, and `upgradeable` makes OLM postpone an upgrade during a rollout.
"""

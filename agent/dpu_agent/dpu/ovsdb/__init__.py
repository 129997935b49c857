"""A client for the Open vSwitch database (OVSDB), built on Open vSwitch's Python IDL.

`database` is the blocking interface, which queues each `request` for the `worker` thread. The worker owns the
`connection` and its replica of the database, and reconnects when needed. `rows` converts rows to the agent's model and
builds the transactions.
"""

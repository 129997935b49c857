"""The tenant's network features, and what each means for hosts with DPUs.

`table` has the features and their verdicts, `usage` detects them, and `evaluate` combines both for one tenant.
"""

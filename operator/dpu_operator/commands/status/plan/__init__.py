"""Computes what `status` and `explain` show: each tenant's health records, releases and first cause of a problem."""

"""Transactions across shards: the commit coordinator, recovery, two-phase commit and deadlocks.

This package knows groups, transactions and sessions, never the rows of users' tables.
"""

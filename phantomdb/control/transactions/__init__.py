"""Transactions across shards: the commit coordinator, recovery and deadlock detection.

This package knows groups, transactions and sessions, never rows or SQL.
"""

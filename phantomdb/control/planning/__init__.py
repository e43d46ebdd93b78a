"""Turns a bound query into a distributed plan. The same input gives the same bytes.

All of it is pure except `session`, which answers the core's requests for plans and schema changes.
"""

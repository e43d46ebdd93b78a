"""Answers the requests of SQL sessions for plans and schema changes."""

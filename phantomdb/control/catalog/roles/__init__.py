"""Roles, databases and privileges: descriptors and changes, as pure functions."""

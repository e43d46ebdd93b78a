"""Distributed and reference tables, and the extension `citus`."""

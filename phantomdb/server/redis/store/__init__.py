"""Stores keys in SQL tables, and runs commands as transactions over them."""

"""Catalog descriptors and schema changes, as pure functions. The core writes the results."""

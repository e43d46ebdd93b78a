"""Catalog descriptors and schema changes, as pure functions. `session` applies the results."""

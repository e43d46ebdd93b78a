"""Aggregations: each is validated once, compiled for each index, and reduced from all shards."""

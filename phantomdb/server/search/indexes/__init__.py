"""Indexes: their mappings, their tables, and the documents in them."""

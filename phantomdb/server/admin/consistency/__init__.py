"""Compares indexes and constraints with their tables, for `phantomdb verify`.

The checks read each group's leader and take no lock. Findings have names and counts, never rows.

```text
tables       lists the tables, and repeats a check that a schema change has disturbed
indexes      compares stored entries with those that the rows should have
constraints  the queries for orphans, and for duplicates under deferrable keys
derived      the search and vector indexes that each replica must have
snapshot     pages of rows at one timestamp, under a retention hold
```
"""

from phantomdb.server.admin.consistency.tables import check_tables

__all__ = ["check_tables"]

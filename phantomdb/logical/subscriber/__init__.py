"""Copies and follows a PostgreSQL database, as a SQL client of both sides. Its calls block.

```text
worker      one subscription: claims its position, copies, applies, and retries
requests    the work of statements at the source
connection  libpq, with values as bytes
source      the source's slots and publications
stream      the replication connection, and its heartbeat
position    the stored position, which fences former workers
copying     the first copy of tables
apply       groups source transactions into local ones
batch       merges the changes of many rows into few statements
target      the statements that change one local table
truncation  the foreign keys that stop a TRUNCATE
relations   the local table of each published one
tables      the definitions of local tables
conflicts   errors that name a table, a key and a position
```
"""

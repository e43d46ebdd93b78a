"""Turns the row versions of a window of time into records of the journal.

This runs in a child of the primary, and blocks. It stores nothing: temporary files only keep its
memory flat.

```text
window    cuts a window at schema changes, and decodes the pieces
source    reads versions through the node
catalog   the published tables at a timestamp
tables    the records of one table
spool     sorts changes into transactions
ordering  orders the updates of unique keys
rewrites  finds the writes of a transaction that has also rewritten their table
writer    frames transactions, and cuts chunks
```
"""

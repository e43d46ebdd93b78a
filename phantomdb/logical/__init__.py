"""PostgreSQL's logical replication. See `docs/internals/subscriptions.md` and `publications.md`.

```text
pgoutput    the messages of the protocol, and positions in the log
records     the journal's records, and their selection for one consumer
backend     the framing of a server's replies
jobs        the messages between a node and its subscription workers
subscriber  the worker, which runs in a child of the node
```
"""

"""PostgreSQL's logical replication. See `docs/internals/subscriptions.md`.

```text
pgoutput    the messages of the protocol, and positions in the log
jobs        the messages between a node and its subscription workers
subscriber  the worker, which runs in a child of the node
```
"""

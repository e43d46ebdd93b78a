"""Redis's commands, over SQL tables. A key is a row, and a command is a transaction.

The core parses the protocol and answers the most frequent string commands itself. Everything else
arrives at `service`, and the packages below it import only downwards:

    clients   connections: login, pipelines, MULTI, pub/sub, INFO, CONFIG and failover
    tracking  invalidations for the caches of clients
    scripts   EVAL, in a Lua sandbox
    commands  commands on keys, one module for each type
    space     sweeping and eviction
    store     tables and transactions

This package knows SQL and control messages, never the Raft log.
"""

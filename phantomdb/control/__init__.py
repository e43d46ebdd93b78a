"""The control plane: the decisions that a node takes in Python, and the core enforces.

Each package imports only packages below it:

```text
scaling       the number of nodes that the cluster should have
sharding      placement of shards and their leaders, and the jobs that move them
cluster       formation, membership, links, health reports and switchovers
corrections   rebuilds of the indexes whose functions a release has corrected
planning      distributed query plans, and the answers to sessions' requests
catalog       schema changes, as pure functions over descriptors
consensus     election scheduling and snapshot transfers
routines      the compiler of PL/pgSQL
transactions  commits across shards, and deadlock detection
```
"""

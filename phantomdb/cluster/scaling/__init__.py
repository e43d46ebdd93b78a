"""Measures the nodes' usage, and records the decisions that `scaling` takes from it.

```text
monitor     measures this node, and keeps samples of all nodes
store       the row with the policies and the action
controller  decides and ends actions, on the leader of the system group
operations  the requests of operators and of `phantomdb scale run`, on any node
```

Nodes never start or stop machines, so they need no credentials for that.
"""

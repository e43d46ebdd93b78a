"""Decides how many nodes a cluster should have, and records that decision.

```text
policies    an operator's targets and bounds, and their validation; pure
planner     `decide`: samples and policies in, a wanted size and its reasons out; pure
state       the stored policies, and the one change of size that is under way; pure
monitor     measures this node, and keeps samples of all nodes
store       the row with the policies and the action
controller  decides and ends actions, on the leader of the system group
operations  the requests of operators and of `phantomdb scale run`, on any node
```

Nodes never start or stop machines, so they need no credentials for that: `tools.scaler` does it.
"""

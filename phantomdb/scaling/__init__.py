"""Decides how many nodes a cluster should have. Pure: no I/O, and no clock.

```text
usage     what a node uses, and samples of a cluster's totals
policies  an operator's targets and bounds, and their validation
planner   `decide`: samples and policies in, a wanted size and its reasons out
state     the stored policies, and the one change of size that is under way
```

`cluster.scaling` runs this inside nodes. `client.scaling` gets and releases the machines.
"""

"""Decides where shards belong, and moves each group's replicas and leader there.

Each group has a row with its wanted placement. Jobs rewrite those rows, and each leader changes its
groups one step at a time until they match. No step is recorded, so a crash needs no recovery.

```text
placement   a group's wanted placement, and the state of a node; pure
policy      what the cluster must survive, and where its leaders belong; pure
colocation  chooses the groups of a new table; pure
planner     chooses founders and moves; pure
following   moves the leaders of homes to their clients; pure
safety      refuses drains and removals that would lose data or a quorum; pure
jobs        starts, advances and cancels a job's moves; pure
steps       a group's next step toward its wanted placement; pure
stand_ins   a second voter while the only one is damaged; pure
store       reads and writes the rows
groups      allocates and founds groups
reconciler  takes the steps in the groups that this node leads
leaders     moves leaders back after a failure
```

`rebalancing` runs the jobs, and handles operators' requests for them.
"""

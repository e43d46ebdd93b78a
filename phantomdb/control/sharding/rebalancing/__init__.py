"""Runs the jobs that `sharding` plans, and the operators' requests for them.

```text
survey      gathers the state of nodes and groups for the pure planner
controller  starts and advances jobs, on the leader of the system group
operations  starts and stops jobs, drains and removes nodes, and sets the policy, on any node
primary     moves the primary into the preferred region
display     describes plans, jobs and regions for the admin API
functions   Citus's functions and ALTER SYSTEM
```
"""

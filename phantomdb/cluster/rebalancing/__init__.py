"""Runs the jobs that `sharding` plans, and the operators' requests for them.

```text
survey      gathers the state of nodes and groups for the pure planner
controller  starts and advances jobs, on the leader of the system group
operations  starts and stops jobs, and drains and removes nodes, on any node
display     describes plans and jobs for the admin API
functions   Citus's functions and ALTER SYSTEM
```
"""

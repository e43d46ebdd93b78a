"""Supervises child processes: the serving processes, Lua's, and those of logical replication.

Their owners choose the messages, and when a process is needed. The rest is the same for all.

```text
in the parent   process      starts a child, watches it, ends it, and paces its restarts
                watchdog     decides when a silent child is stuck
in the child    confinement  ties it to its parent, and limits it
in both         frames       the sockets between the two
```
"""

"""The admin routes on which backups and change feeds rest. Any node can continue any read.

```text
routes      the table of routes, and the check that a client still talks to the same cluster
timestamps  timestamps in requests
holds       /v1/holds: retention holds
tables      /v1/changes: the changes of tables, as text
recent      the same changes for the node's serving process
followed    the table that a name means in a window, and whether a copy of it must be reset
partitions  the partitions of such a table, and their changes in its terms
stored      /v1/backup: the stored bytes of all groups
```
"""

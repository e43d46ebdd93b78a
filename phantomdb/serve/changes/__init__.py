"""The admin routes on which backups and change feeds rest. They keep no state between requests.

```text
routes      the table of routes, and the check that a client still talks to the same cluster
timestamps  timestamps in requests
holds       /v1/holds: retention holds
tables      /v1/changes: the changes of tables, as text
stored      /v1/backup: the stored bytes of all groups
```
"""

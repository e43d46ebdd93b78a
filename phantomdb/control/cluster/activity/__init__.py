"""The sessions and the statement statistics of the whole cluster, gathered on request.

```text
peers       asks all nodes for their shares, and answers them
statements  adds up `pg_stat_statements`
citus       gathers `citus_stat_activity`
databases   finds or ends the sessions in a database
sessions    lists the sessions with their lock waits, and cancels one
```
"""

"""The admin API and metrics. The reactor owns the sockets, and answers health checks itself.

```text
dispatch  routes a request, authenticates it, and maps errors to responses
calls     the arguments and results of route handlers
login     authentication and access levels
readers   which reads of data need an audit row
patroni   Patroni's routes: the cluster, its history, switchovers, restarts
config    /config
records   the routes under /v1: decisions, audit, tokens
shards    /v1/shards
rebalancing  /v1/rebalance, and draining and removing nodes
scaling   /v1/scale
changes   the routes of the feed and of backups
consistency  the comparison of indexes and constraints with their tables
diagnostics  /v1/trends and /v1/diagnostics
recent_log   the lines of the log that /v1/diagnostics shows
metrics   /metrics
reported  the reports of backups and links, for /metrics
```
"""

"""Requests of operators and their tools.

```text
listener      from a request to its answer: the route, who asks, what an error becomes
calls     what a route gets and gives
login     who somebody is, and what it may do
patroni   Patroni's paths: the cluster, its history, switchovers, restarts
config    /config
records   ours, under /v1: decisions, audit, tokens
```
"""

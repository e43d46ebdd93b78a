"""The web console: pages under `/ui` on the admin listener. Its one action cancels a session.

```text
service    routes and authenticates requests, and passes the control plane's facts to the child
pages      the list of pages, and the facts that each one loads
sources    reads facts from admin routes, SQL and the node, each under a time limit
queries    the facts that come from SQL
statements the counters and plans of statements
parameters guesses the types of a normalized statement's parameters, for its plan
surfaces   the facts about search indexes and the cache
problems   turns facts into problems, each with the commands that mend it
samples    the last ten minutes of statements, latencies and errors
charts     the geometry of the charts
figures    the figures that each node measures for the last day and week
history    their charts
shard_map  the grid of shards by node
formats    sizes, counts and durations as text
rendering  Jinja2, with automatic escaping
```
"""

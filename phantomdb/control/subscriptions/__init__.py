"""The state, statements and views of subscriptions. See `docs/internals/subscriptions.md`.

```text
store       definitions and workers' reports, in the system group
positions   positions and lists of tables, in the subscribing database
options     the options of WITH, SET and SKIP
statements  CREATE, ALTER and DROP SUBSCRIPTION
views       pg_subscription and its kin
```
"""

"""A running node, and the protocols that it serves from Python.

Each package imports only packages below it:

```text
node     startup, event dispatch and shutdown; the serving process
console  the web console's pages
redis    Redis's commands, as SQL transactions
search   Elasticsearch's API
admin    the admin API and metrics
```
"""

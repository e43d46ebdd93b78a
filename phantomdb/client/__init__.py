"""Code that uses a cluster from outside: the client library, node processes and the admin API.

`transactions`, `pool`, `dsn` and `errors` are the library behind `phantomdb.connect`. The other
modules serve the demo, the operator commands and the tests. None of them knows a node's internals.
"""

"""Code that uses a cluster from outside: the client library and the admin API's client.

`transactions`, `pool`, `dsn` and `errors` are the library behind `phantomdb.connect`. `admin` and
`view` call the admin API for the feed, the tools and the operator commands, and `transport` is the
HTTP client below them. None of them knows a node's internals.
"""

"""Code that uses a cluster from outside: the client library and the admin API's client.

`transactions`, `pool`, `dsn` and `errors` are the library behind `phantomdb.connect`. `admin` and
`view` serve the feed, the tools and the operator commands. None of them knows a node's internals.
"""

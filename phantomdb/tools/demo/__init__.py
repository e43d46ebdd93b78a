"""`phantomdb demo`: a local cluster with real data and injected faults.

The demo uses only public interfaces: the `phantomdb` command, psycopg, HTTP and signals.
"""

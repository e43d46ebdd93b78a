"""Search with Elasticsearch's HTTP API. The core searches one replica; this package does the rest.

analysis      analyzers, from the settings of an index
indexes       mappings, aliases and templates, the tables that hold documents, and writes to them
query         validation of a search request, and its compilation for one index
aggregations  the same for aggregations, and the merging of the shards' states
shards        scatter and gather: replicas, retries, hedges and deadlines
rest          logins and routes

The requests of a serving process share its one thread, so every loop over user data calls
`Pacer.pause`.
"""

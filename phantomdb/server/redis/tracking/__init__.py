"""CLIENT TRACKING: tells clients to drop keys from their own caches.

Writers take no part. While a node has tracking clients, it polls the changes of the tables behind
keys. So it finds the writes of all nodes, of the core's shortcut and of SQL, and loses none with a
message. Whenever it cannot name the changed keys, it invalidates all.

    invalidator   the trackers of a node, and the rounds of polling
    tracker       the keys and the unsent invalidations of one connection
    changed_keys  the keys that each round finds changed
"""

"""Sagas: sequences of steps that either all finish or are undone in reverse order.

This is a library over ordinary tables. It runs outside the nodes and keeps all state in the
database, so any of its processes may be killed at any time.

    definition         what an application declares, and what its functions receive
    machine            the transitions, as pure functions
    schema, store      the tables and the statements on them
    handles            starting sagas and waiting for them
    runner, worker     running one claimed saga; claiming sagas and renewing their leases
    operations         list, show, retry, skip and abort

Each write of a worker compares the saga's `epoch`, which every claim raises, and its `revision`,
which every transition raises. A worker that has been replaced therefore writes nothing. Clocks
decide only when work is retried.
"""

"""Moves one database from a running PostgreSQL, the *source*, into a cluster, the *target*.

A subscription copies and follows the rows. This package does the rest, as an SQL client of both.

```text
endpoints    the connections to both, and the passwords in them
findings     refusals and differences
inventory    the source's tables and sequences
readiness    the checks that read only the source
script       the output of pg_dump, as statements that PhantomDB accepts
roles        roles, and the properties of the database
schema       runs those statements, and collects their errors
record       the progress of a move, stored in the target
suspended    triggers and constraints that are off during the move
stream       the publication, the slot and the subscription
quiescence   detects writes to the source during the cut-over
contents     copies what the stream omits, and compares the tables
starting     the commands `check` and `start`
finishing    the commands `finish` and `abandon`
returning    the stream from the cluster to the source, and the command `back`
```

Each step can be repeated. The record names each change to the source before that change is made.
"""

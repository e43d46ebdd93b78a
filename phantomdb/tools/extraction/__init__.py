"""Brings one table or database of a backup back into a running cluster.

A backup has stored bytes, which only a node can interpret. So a temporary node serves the restored
cluster, the object gets its new name there, and `pg_dump` and `pg_restore` move it.

```text
scratch    the temporary node
transfer   connections, and the runs of PostgreSQL's programs
databases  a database, which gets its name once it is whole
tables     a table, which arrives in one transaction
staging    the private schemas that keep default privileges off such a table
homes      the home of a restored table or database
grants     the rights on an object
```
"""

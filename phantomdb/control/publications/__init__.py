"""Replication slots, and the journal that they read. See `docs/internals/publications.md`.

```text
on any node     service      answers sessions: commands, functions and views
                commands     the grammar of replication commands
                connections  one replication connection
                holder       the slots that it holds
                sender       one stream
                slots        the rows of slots
                journal      the rows of the journal
                log_position the position while no slot reads it
                views        pg_replication_slots and its kin
on the primary  rounds       extends and trims the journal, and starts new slots
in its child    decoding     turns row versions into records
```
"""

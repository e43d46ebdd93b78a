"""`phantomdb recover`: writes a new cluster's directory from the stopped survivors of an old one.

```text
copies   private copies of the survivors' directories, which are never changed themselves
cut      chooses the timestamp, the replicas, and the outcomes of prepared parts; pure
catalog  the tables, sequences and shard groups at a timestamp
plan     what a recovery keeps and loses
write    writes the new directory, with the writer that restores backups
```
"""

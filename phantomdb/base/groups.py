"""The numbers of the Raft groups that every cluster has."""

#: Holds the cluster's metadata. Its leader is the primary.
SYSTEM_GROUP = 1
#: Holds the catalog, the local tables and the advisory locks.
ROWS_GROUP = 2
#: This group and all later ones hold shards.
FIRST_SHARD_GROUP = 3

"""Backups in a folder, and restores from it. These are programs outside of nodes.

A folder has *pieces*: full backups, and a sequence of changes. A full backup and the changes that
follow it without a gap form a *chain*, which can be restored to any time that it covers.

```text
storage     the interface to a folder's files, and the directory that implements it
s3, leases  the same in a bucket, and its locks
encryption  the optional key
files       the formats of manifests and data files, and their checksums
folder      the pieces of a folder, its index, and the commit of a piece
chains      which times can be restored, and from which pieces
copying     `create` and `follow`, which read a cluster
upkeep      `verify` and `prune`
restore     writes a new data directory
omissions   what that directory lacks
```

Only `restore` and `omissions` use the core.
"""

"""The programs behind the commands that run outside nodes. `cli` parses their arguments.

```text
demo          the demos
scaler        gets and releases machines
recovery      a new cluster from the survivors of an old one
extraction    one table or database of a backup, for a running cluster
backup        backups and restores
importing     files of CSV and JSON Lines, for `phantomdb import`
report        the files of a bug report
certificates  a cluster's authority and certificates
haproxy       HAProxy's configuration, and a local HAProxy
processes     child processes, and local clusters of them
```
"""

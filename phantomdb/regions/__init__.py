"""Links two clusters that are both written, and makes their tables converge.

The link is a program outside the nodes. It reads both change feeds, and writes by SQL. Its position
is in the clusters, so it may be killed at any time.

```text
link        the loop of rounds, and what it does about errors
setup       creates, resumes and removes a link
apply       applies one round's changes to one cluster, in one transaction
writes      the statements that lock and write a batch of rows
resolution  decides what happens to one row; pure
repair      removes the orphans and duplicates of a round, and orders its writes
resolver    loads and calls the user's function that merges rows
tables      inspects tables, and refuses those that cannot converge
datatypes   the definitions of the columns' types, and which types can identify a row
spellings   the normal forms of keys that have several texts; pure
renames     follows the renames of labels and objects in stored keys
constraints foreign keys and unique indexes, and which of them a repair can judge
partitions  the rules that the partitions of a table add
pairing     which tables, columns and labels of the two clusters hold the same data
recopy      merges the clusters' rows for --recopy
history     a cluster's unsent writes, read across rewrites of its tables
site        one cluster: its feed, its SQL session and its spool
spool       the changes that the other cluster has not received yet
store       the tables in `phantom_region`
session     an SQL session that survives the loss of its node
reports     sends the link's state and lag to both clusters
```
"""

from phantomdb.regions.resolution import Conflict

__all__ = ["Conflict"]

"""The relations and keys of the system rows that the control plane writes.

A relation's ID packs its colocation set and its number into 64 bits. A key is a list of integers
and strings, which the core encodes like key columns. Only the core writes table descriptors.
"""

#: The colocation set of users' tables, which is in `ROWS_GROUP`.
FIRST_SET = 1
#: The first set that holds a shard. Set `n` is Raft group `n + 1`.
FIRST_SHARD_SET = 2

#: Nodes by id; counters by number.
NODES = 1
COUNTERS = 3
#: The cluster's one configuration row; tokens by their hashes.
CONFIGURATION = 16
TOKENS = 17
#: Journals, by the numbers of their entries.
AUDIT = 18
DECISIONS = 19
HISTORY = 20
#: The ranges of sets that are allocated for shards, by their first set.
SHARD_RANGES = 21
#: The wanted placements by group, and the one row about the job that changes them.
PLACEMENTS = 22
REBALANCING = 23
#: The list of nodes, in one row.
NODE_LIST = 30
#: Descriptors by OID: those of release 0.1 and their schema keys, and the current ones in group 2.
FORMER_TABLES = 2
FORMER_SCHEMA_KEYS = 4
TABLES = FIRST_SET << 32 | 2
#: The last reserved value of each sequence by storage id, in group 2.
SEQUENCES = FIRST_SET << 32 | 6
#: Retention holds by name, in group 2.
HOLDS = FIRST_SET << 32 | 31
#: The last report of each link to another cluster, by database and name.
LINK_REPORTS = 35
#: The scaling policies and their action, in one row.
SCALING = 38
#: The time of the newest backup, by kind: `full` or `changes`.
BACKUP_REPORTS = 39
#: The peaks of the nodes' figures over a day and over a week, by time and node name.
DAY_TRENDS = 41
WEEK_TRENDS = 42
# Relation 47 has the prepared transactions (`control.transactions.prepared.store`).
#: Subscriptions by database and name, and the last report of each by OID.
SUBSCRIPTIONS = 52
SUBSCRIPTION_REPORTS = 53
#: Replication slots by name. Their journal's head and chunks, and logical messages, are in group 2.
SLOTS = 60
JOURNAL_HEAD = FIRST_SET << 32 | 61
JOURNAL_CHUNKS = FIRST_SET << 32 | 62
LOGICAL_MESSAGES = FIRST_SET << 32 | 63

#: A shard's id is its table's OID times this, plus its index, as in `pg_dist_shard`.
SHARD_ID_FACTOR = 1_000

#: The counter of OIDs, which begins at `FIRST_USER_OID`.
OID_COUNTER = 1
#: The release level whose corrected functions all indexes follow (`control.corrections`).
CORRECTED_LEVEL = 2

#: A row's key.
Key = list[int | str]


def schema_keys(group: int) -> int:
    """Return the relation with the version of each table that has rows in a group, by OID."""
    return (group - 1) << 32 | 4


def sequences(group: int) -> int:
    """Return the relation with the positions of a group's sequences, by storage id."""
    return (group - 1) << 32 | SEQUENCES & 0xFFFF_FFFF


def number_value(number: int) -> bytes:
    """Return a number as the value of a row."""
    return number.to_bytes(8, "big")


def value_number(value: bytes) -> int:
    """Return the number in a value."""
    return int.from_bytes(value, "big")

"""Where system rows are that the control plane writes: groups, relations, keys and values.

A relation is its colocation set and number in 64 bits. Keys are lists of numbers and words, which
the core encodes as it does key columns. Rows of tables' descriptors are the core's alone.
"""

#: The group of nodes and counters, and the first group of rows.
SYSTEM_GROUP = 1
ROWS_GROUP = 2
#: The colocation set of users' tables, which is in `ROWS_GROUP`.
FIRST_SET = 1

#: Nodes by id; counters by number.
NODES = 1
COUNTERS = 3
#: The one row of what operators have set; tokens by their hashes.
CONFIGURATION = 16
TOKENS = 17
#: Journals, by the numbers of their entries.
AUDIT = 18
DECISIONS = 19
HISTORY = 20

#: The counter of OIDs, and where it begins: users' objects have none below, as in PostgreSQL.
OID_COUNTER = 1
FIRST_USER_OID = 16_384

#: A row's key.
Key = list[int | str]


def number_value(number: int) -> bytes:
    """Return a number as the value of a row."""
    return number.to_bytes(8, "big")


def value_number(value: bytes) -> int:
    """Return the number in a value."""
    return int.from_bytes(value, "big")

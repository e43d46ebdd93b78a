"""The limits of Redis commands. `docs/reference/limits.md` lists them."""

from phantomdb.base.budget import OverBudget

DATABASES = 16
INT_MIN, INT_MAX = -(1 << 63), (1 << 63) - 1
#: A key, or a channel. Zero bytes count twice in a row's key of 8 KiB.
KEY_BYTES_MAX = 4_000
#: A value, field or member must fit a log entry of 4 MiB.
VALUE_BYTES_MAX = 4_000_000
#: A string may be longer. Its DUMP still fits an argument of 16 MiB.
STRING_BYTES_MAX = 16_000_000
ARGUMENTS_MAX = 65_536
PATTERN_BYTES_MAX = 1_024
#: The elements, and their bytes, that a command may read from one collection.
ELEMENTS_MAX = 1_000_000
READ_BYTES_MAX = 128 << 20
#: The keys that KEYS returns.
KEYS_MAX = 100_000
#: The commands between MULTI and EXEC, and their bytes.
QUEUED_MAX = 100_000
QUEUED_BYTES_MAX = 64 << 20
#: A connection's watched keys, and its subscriptions.
WATCHED_MAX = 65_536
SUBSCRIPTIONS_MAX = 65_536
#: The keys that a node tracks for the caches of its clients.
TRACKED_BYTES_MAX = 128 << 20
#: A tracking connection's prefixes, and its unsent invalidations.
TRACKED_PREFIXES_MAX = 256
INVALIDATIONS_MAX = 10_000
#: The distinct patterns on a node. Each is tried for each message.
PATTERNS_MAX = 4_096
#: The sum of `patterns.cost_of` over them, which bounds the time to match one message.
PATTERNS_COST_MAX = 65_536
#: How long a read may go on after its client has stopped sending. It may still be listening.
LEFT_S = 2.0
#: The memory of a key or an element beyond its bytes, for a request's budget.
ELEMENT_BYTES = 48

SCRIPT_BYTES_MAX = 256 << 10
SCRIPT_MEMORY_BYTES_MAX = 64 << 20
SCRIPT_S_MAX = 20.0
#: The processor time between two commands. Then Lua's process is killed.
SCRIPT_CPU_S_MAX = 5.0
#: The address space of one such process, which may hold several scripts and copies of their values.
SCRIPT_PROCESS_BYTES_MAX = 2 << 30
#: The keys and values that cross between Lua and the server at once.
SCRIPT_VALUES_MAX = 1_000_000


class ScriptOverrun(OverBudget):
    """A script has exceeded one of its own limits, so another attempt would too."""

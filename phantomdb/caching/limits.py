"""The limits of Redis commands. `docs/reference/limits.md` lists them."""

DATABASES = 16
#: A key, and a key together with a field or member. Zero bytes count twice in a row's key of 8 KiB.
KEY_BYTES_MAX = 4_000
#: A value must fit one log entry of 4 MiB.
VALUE_BYTES_MAX = 4_000_000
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
#: The distinct patterns on a node. Each is tried for each message.
PATTERNS_MAX = 4_096

SCRIPT_BYTES_MAX = 256 << 10
SCRIPT_MEMORY_BYTES_MAX = 32 << 20
SCRIPT_S_MAX = 5.0
#: Lua cannot be preempted, so it may compute only this much between two calls of the server.
SCRIPT_INSTRUCTIONS_MAX = 5_000_000
#: The same bound in time, for instructions that are slow because they copy large strings.
SCRIPT_STRETCH_S_MAX = 0.3
#: The keys and values that cross between Lua and the server at once.
SCRIPT_VALUES_MAX = 100_000

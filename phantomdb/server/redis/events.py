"""The keyspace notifications, and the letters of `notify-keyspace-events` that enable them."""

#: The events of each class, in Redis's order of letters. `d` is for modules, of which none exist.
_CLASSES = {
    "g": "del expire persist rename_from rename_to move_from move_to copy_to restore",
    "$": "set setrange incrby incrbyfloat append setbit pfadd",
    "l": "lpush rpush lpop rpop linsert lset lrem ltrim sortstore",
    "s": "sadd srem spop sinterstore sunionstore sdiffstore",
    "h": "hset hincrby hincrbyfloat hdel",
    "z": """zadd zincr zrem zremrangebyscore zremrangebyrank zremrangebylex zpopmin zpopmax
        zinterstore zunionstore zdiffstore zrangestore geosearchstore georadiusstore""",
    "x": "expired",
    "e": "evicted",
    "t": """xadd xtrim xdel xsetid xgroup-create xgroup-setid xgroup-destroy xgroup-createconsumer
        xgroup-delconsumer""",
    "d": "",
}
_ALL = "".join(_CLASSES)
#: `A` does not include `n`.
_EVENTS = _CLASSES | {"n": "new"}


def normalized(flags: str) -> str:
    """Return the letters as CONFIG GET shows them. Raises `ValueError`."""
    letters = set(flags.replace("A", _ALL))
    if not letters <= set(f"{_ALL}KEmn"):
        raise ValueError("Invalid event class character. Use 'Ag$lshzxeKEtmdn'.")
    if "m" in letters:
        raise ValueError("the event m (key miss) is not supported")
    return "".join(letter for letter in f"{_ALL}nKE" if letter in letters).replace(_ALL, "A")


def enabled_by(flags: str) -> frozenset[str]:
    """Return the events that some letters publish."""
    letters = flags.replace("A", _ALL) if set(flags) & set("KE") else ""
    return frozenset(event for letter in letters for event in _EVENTS.get(letter, "").split())

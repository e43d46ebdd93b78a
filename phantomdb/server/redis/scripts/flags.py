"""The flags that a function registers, or that a script has in its first line."""

from phantomdb.server.redis.replies import ReplyError, printable

#: In the order in which Redis lists them.
FLAGS = ("no-writes", "allow-oom", "allow-stale", "no-cluster", "allow-cross-slot-keys")


def flags_of(body: bytes) -> list[str] | None:
    """Parse `#!lua flags=a,b`. Returns `None` without such a line. Raises `ReplyError`."""
    if not body.startswith(b"#!"):
        return None
    line, newline, _ = body.partition(b"\n")
    if not newline:
        raise ReplyError("ERR Invalid script shebang")
    engine, *options = line.split()
    if engine != b"#!lua":
        raise ReplyError(f"ERR Unexpected engine in script shebang: {printable(engine)}")

    flags: list[str] = []
    for option in options:
        if not option.startswith(b"flags="):
            raise ReplyError(f"ERR Unknown lua shebang option: {printable(option)}")
        if listed := option.removeprefix(b"flags="):
            flags += map(printable, listed.split(b","))
    for flag in flags:
        if flag not in FLAGS:
            raise ReplyError(f"ERR Unexpected flag in script shebang: {flag}")
    return flags

"""Commands about the server: INFO, CONFIG, COMMAND and SCRIPT."""

from collections import Counter
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import asdict
from importlib.metadata import version

import trio

from phantomdb.base.errors import PhantomError
from phantomdb.core.pacing import Slices
from phantomdb.server.redis import events
from phantomdb.server.redis.clients.logins import ADMIN
from phantomdb.server.redis.clients.state import REDIS_VERSION, Client, Server
from phantomdb.server.redis.commands.arguments import integer, syntax_error
from phantomdb.server.redis.commands.table import NO_KEY, Args, Command, Table
from phantomdb.server.redis.limits import DATABASES, SCRIPT_CPU_S_MAX, STRING_BYTES_MAX
from phantomdb.server.redis.patterns import matcher
from phantomdb.server.redis.replies import OK, Members, Reply, ReplyError, Verbatim, printable
from phantomdb.server.redis.space.settings import PARSERS
from phantomdb.server.redis.space.usage import Usage, measure
from phantomdb.server.redis.store.keyspace import Keyspace

TABLE = Table[Client]("server", NO_KEY)
SCRIPT_TABLE = Table[Client]("scripting", NO_KEY)

#: Settings that tools ask for, with the values that describe PhantomDB. They cannot be changed.
_FIXED = {
    "appendfsync": "always",
    "appendonly": "yes",
    "databases": str(DATABASES),
    "lua-time-limit": str(round(SCRIPT_CPU_S_MAX * 1_000)),
    "proto-max-bulk-len": str(STRING_BYTES_MAX),
    "save": "",
    "timeout": "0",
}
#: The replicas of a shard.
_COPIES = 3
#: INFO leaves out sizes if the tables do not answer in this time.
_MEASURE_S = 5.0
#: The names in INFO of the totals.
_STATS = {
    "total_connections_received": "connections",
    "total_commands_processed": "commands",
    "total_net_input_bytes": "bytes_in",
    "total_net_output_bytes": "bytes_out",
    "expired_keys": "expired",
    "evicted_keys": "evicted",
    "keyspace_hits": "hits",
    "keyspace_misses": "misses",
    "total_error_replies": "errors",
}


async def totals(server: Server) -> Mapping[str, int]:
    """Return this node's counts since its start, including the commands that the core served."""
    summed = Counter(await server.secondary_counts() if server.secondary_counts else {})
    summed.update(asdict(server.store.counts))
    summed.update(server.node.resp.counters())
    return summed


def _human(size_bytes: int) -> str:
    power = max(size_bytes.bit_length() - 1, 0) // 10
    return f"{size_bytes / (1 << 10 * power):.{2 if power else 0}f}{'BKMGTPE'[power]}"


async def _usages(server: Server) -> dict[int, Usage] | None:
    with trio.move_on_after(_MEASURE_S), suppress(PhantomError):
        databases = await server.store.tables.databases()
        return {database: await measure(server.pool, database) for database in databases}
    return None


async def _sections(
    server: Server, usages: dict[int, Usage] | None
) -> dict[str, Mapping[str, object]]:
    node, settings, counts = server.node, server.maintenance.settings, await totals(server)
    limit = settings.limit
    uptime_s = node.stats()["uptime_ms"] // 1_000
    used = sum(usage.size_bytes for usage in (usages or {}).values())
    return {
        "Server": {
            "redis_version": REDIS_VERSION,
            "phantomdb_version": version("phantomdb"),
            "redis_mode": settings.mode,
            "arch_bits": 64,
            "run_id": f"{node.cluster:024x}{node.id:08x}{node.incarnation:08x}",
            "tcp_port": server.topology.own.port,
            "uptime_in_seconds": uptime_s,
            "uptime_in_days": uptime_s // 86_400,
        },
        "Clients": {
            "connected_clients": len(server.clients),
            "blocked_clients": server.waiters.count,
            "tracking_clients": len(server.invalidator.trackers),
        },
        "Memory": {
            **({} if usages is None else {"used_memory": used, "used_memory_human": _human(used)}),
            "maxmemory": limit.size_bytes,
            "maxmemory_human": _human(limit.size_bytes),
            "maxmemory_policy": limit.policy,
        },
        "Persistence": {"loading": 0, "aof_enabled": 1},
        "Stats": {
            **{
                name: counts[counter] - server.baseline.get(counter, 0)
                for name, counter in _STATS.items()
            },
            "pubsub_channels": len(server.broker.channels.subscribers),
            "pubsub_patterns": len(server.broker.patterns.subscribers),
            "pubsubshard_channels": len(server.shard_broker.channels.subscribers),
        },
        "Replication": {"role": "master", "connected_slaves": 0},
        "Cluster": {"cluster_enabled": int(settings.is_cluster)},
        "Keyspace": {
            f"db{database}": f"keys={usage.keys},expires={usage.expiring},"
            f"avg_ttl={usage.average_ttl_ms}"
            for database, usage in (usages or {}).items()
            if usage.keys
        },
    }


@TABLE.add("info", -1)
async def _info(client: Client, args: Args) -> Reply:
    wanted = {printable(word).lower() for word in args}
    wants_all = not wanted or bool(wanted & {"all", "default", "everything"})
    usages = await _usages(client.server) if wants_all or wanted & {"memory", "keyspace"} else None
    sections = await _sections(client.server, usages)
    return Verbatim(
        "\r\n".join(
            f"# {title}\r\n" + "".join(f"{name}:{value}\r\n" for name, value in fields.items())
            for title, fields in sections.items()
            if wants_all or title.lower() in wanted
        )
    )


@TABLE.add("time", 1)
async def _time(client: Client, _args: Args) -> Reply:
    now = client.server.node.now()
    return [b"%d" % now.timestamp(), b"%d" % now.microsecond]


@TABLE.add("role", 1)
async def _role(_client: Client, _args: Args) -> Reply:
    return [b"master", 0, []]


@TABLE.add("wait", 3)
async def _wait(client: Client, args: Args) -> Reply:
    """Return at once: a majority has every acknowledged write."""
    integer(args[0])
    if integer(args[1], "timeout is not an integer or out of range") < 0:
        raise ReplyError("ERR timeout is negative")
    return min(len(client.server.node.members), _COPIES) // 2


@TABLE.add("config|get", -3)
async def _config_get(client: Client, args: Args) -> Reply:
    values = client.server.maintenance.settings.values | _FIXED
    found: dict[bytes, bytes] = {}
    # `Slices` lets other tasks run between two patterns.
    async for [pattern] in Slices(args[1:], 1):
        matches = matcher(pattern.lower())
        found |= {name.encode(): values[name].encode() for name in values if matches(name.encode())}
    return found


@TABLE.add("config|set", -4, ADMIN)
async def _config_set(client: Client, args: Args) -> Reply:
    if len(args) % 2 == 0:
        raise syntax_error()
    values: dict[str, str] = {}
    for given, value in zip(map(printable, args[1::2]), map(printable, args[2::2]), strict=True):
        name = given.lower()
        if name not in PARSERS and name not in _FIXED:
            raise ReplyError(
                f"ERR Unknown option or number of arguments for CONFIG SET - '{given}'"
            )
        failed = f"ERR CONFIG SET failed (possibly related to argument '{given}') - "
        if name in _FIXED or name in values:
            why = "can't set immutable config" if name in _FIXED else "duplicate parameter"
            raise ReplyError(failed + why)
        try:
            values[name] = PARSERS[name](value)
        except ValueError as error:
            raise ReplyError(f"{failed}{error}") from error
    await _check_events(client.server, values.get("notify-keyspace-events", ""))
    await client.server.maintenance.change(values)
    return OK


async def _check_events(server: Server, flags: str) -> None:
    """Refuse keyspace notifications that some node would not publish."""
    # The core serves DEL without an event on connections that already use its shortcut. It cannot
    # be turned off for them. Connections that open after the change do not get the shortcut.
    is_new = "del" in events.enabled_by(flags) - server.store.published_events
    if is_new and (count := await server.maintenance.shortcut_users.count_in_cluster()):
        raise ReplyError(
            f"ERR cannot enable the events g or A: {count} open connection(s) use the shortcut, "
            "which publishes no event for DEL; close them first, or start every node with "
            "--no-resp-shortcut"
        )


@TABLE.add("config|resetstat", 2, ADMIN)
async def _resetstat(client: Client, _args: Args) -> Reply:
    client.server.baseline = dict(await totals(client.server))
    return OK


def _commands(server: Server) -> dict[bytes, Command[Keyspace] | Command[Client]]:
    return {**server.key_commands, **server.client_commands}


def _top_names(server: Server) -> list[bytes]:
    return sorted({name.partition(b"|")[0] for name in _commands(server)})


def _command_info(server: Server, name: bytes) -> Reply:
    commands = _commands(server)
    children = [
        _command_info(server, command) for command in commands if command.startswith(name + b"|")
    ]
    # The fields: name, arity, flags, first key, last key, step, categories, tips, key
    # specifications and subcommands. An arity of -2 means at least two words.
    empty = Members([])
    if (command := commands.get(name)) is None:
        return [name, -2, empty, 0, 0, 0, empty, empty, empty, children] if children else None
    flags = Members(sorted(command.flags) + ["movablekeys"] * command.has_movable_keys)
    categories = Members([f"@{command.group}"])
    return [name, command.arity, flags, *command.positions, categories, empty, empty, children]


@TABLE.add("command", -1)
@TABLE.add("command|info", -2)
async def _command(client: Client, args: Args) -> Reply:
    names = [word.lower() for word in args[1:]] or _top_names(client.server)
    return [_command_info(client.server, name) async for some in Slices(names, 32) for name in some]


@TABLE.add("command|count", 2)
async def _command_count(client: Client, _args: Args) -> Reply:
    return len(_top_names(client.server))


@TABLE.add("command|list", 2)
async def _command_list(client: Client, _args: Args) -> Reply:
    return sorted(_commands(client.server).keys() | _top_names(client.server))


@TABLE.add("command|docs", -2)
async def _command_docs(client: Client, args: Args) -> Reply:
    """Name each command's group. Redis's own documentation describes the commands."""
    groups = {
        name.partition(b"|")[0]: command.group for name, command in _commands(client.server).items()
    }
    names = [word.lower() for word in args[1:]] or sorted(groups)
    return {name: {b"group": groups[name].encode()} for name in names if name in groups}


@TABLE.add("command|getkeys", -4)
async def _command_getkeys(client: Client, args: Args) -> Reply:
    commands, words = _commands(client.server), args[1:]
    command = commands.get(words[0].lower()) or commands.get(b"|".join(words[:2]).lower())
    if command is None:
        raise ReplyError("ERR Invalid command specified")
    if command.positions == NO_KEY and not command.has_movable_keys:
        raise ReplyError("ERR The command has no key arguments")
    if not command.accepts(words):
        raise ReplyError("ERR Invalid number of arguments specified for command")
    return command.keys(words)


@SCRIPT_TABLE.add("script|load", 3)
async def _script_load(client: Client, args: Args) -> Reply:
    return (await client.server.scripts.add(args[1])).encode()


@SCRIPT_TABLE.add("script|exists", -3)
async def _script_exists(client: Client, args: Args) -> Reply:
    scripts = client.server.scripts
    return [
        int(await scripts.find(digest) is not None)
        async for some in Slices(args[1:])
        for digest in some
    ]


@SCRIPT_TABLE.add("script|flush", -2)
async def _script_flush(client: Client, args: Args) -> Reply:
    if [word.lower() for word in args[1:]] not in ([], [b"sync"], [b"async"]):
        raise ReplyError("ERR SCRIPT FLUSH only support SYNC|ASYNC option")
    await client.server.scripts.flush()
    return OK

"""CLIENT TRACKING and its relatives."""

from dataclasses import replace

from phantomdb.server.redis.clients.connection import visible_clients
from phantomdb.server.redis.clients.pubsub import NO_MULTI
from phantomdb.server.redis.clients.state import Client
from phantomdb.server.redis.commands.arguments import check_names, integer, syntax_error
from phantomdb.server.redis.commands.table import NO_KEY, Args, Table
from phantomdb.server.redis.limits import TRACKED_PREFIXES_MAX
from phantomdb.server.redis.replies import OK, Members, Reply, ReplyError, printable
from phantomdb.server.redis.store.tables import KEYS_ROLE
from phantomdb.server.redis.tracking.tracker import TrackingOptions, overlap

TABLE = Table[Client]("connection", NO_KEY)
#: By mode, the argument that CLIENT CACHING takes.
_EXCEPTIONS = {b"optin": b"yes", b"optout": b"no"}
_SWITCH_HINT = (
    "before disabling tracking for this client, and then re-enabling it with a different mode."
)


def _parse(client: Client, words: Args) -> tuple[set[bytes], TrackingOptions]:
    """Return the modes that the words name, and the other options."""
    modes: set[bytes] = set()
    prefixes: Args = []
    redirect = None
    rest = iter(words)
    for word in map(bytes.lower, rest):
        if word in (b"bcast", b"optin", b"optout"):
            modes.add(word)
        elif word == b"noloop":
            raise ReplyError("ERR the option NOLOOP of CLIENT TRACKING is not supported")
        elif word not in (b"prefix", b"redirect") or (argument := next(rest, None)) is None:
            raise syntax_error()
        elif word == b"prefix":
            check_names([argument])
            prefixes.append(argument)
        elif redirect is not None:
            raise ReplyError("ERR A client can only redirect to a single other client")
        elif (redirect := integer(argument)) not in (
            other.number for other in visible_clients(client)
        ):
            raise ReplyError("ERR The client ID you want redirect to does not exist")
    return modes, TrackingOptions(redirect=redirect, prefixes=tuple(prefixes))


def _only_mode(modes: set[bytes], old: TrackingOptions | None) -> bytes:
    if old and (old.mode == b"bcast") != (b"bcast" in modes):
        raise ReplyError(f"ERR You can't switch BCAST mode on/off {_SWITCH_HINT}")
    if len(modes) > 1 and b"bcast" in modes:
        raise ReplyError("ERR OPTIN and OPTOUT are not compatible with BCAST")
    if len(modes) > 1:
        raise ReplyError("ERR You can't specify both OPTIN mode and OPTOUT mode")
    if old and old.mode and modes - {old.mode}:
        raise ReplyError(f"ERR You can't switch OPTIN/OPTOUT mode {_SWITCH_HINT}")
    return next(iter(modes), b"")


def _joined(old: tuple[bytes, ...], new: tuple[bytes, ...]) -> tuple[bytes, ...]:
    """Return a client's prefixes with further ones. None at all stands for the empty one."""
    if len(old) + len(new) > TRACKED_PREFIXES_MAX:
        raise ReplyError(f"ERR a connection may track at most {TRACKED_PREFIXES_MAX} prefixes")
    for at, prefix in enumerate(new):
        for kind, others in (("an existing", old), ("another provided", new[at + 1 :])):
            for other in others:
                if overlap(prefix, other):
                    raise ReplyError(
                        f"ERR Prefix '{printable(prefix)}' overlaps with {kind} prefix "
                        f"'{printable(other)}'. Prefixes for a single client must not overlap."
                    )
    return tuple(sorted({*old, *(new or [b""])}))


@TABLE.add("client|tracking", -3, NO_MULTI)
async def _tracking(client: Client, args: Args) -> Reply:
    modes, options = _parse(client, args[2:])
    if args[1].lower() == b"off":
        client.server.invalidator.stop(client)
        return OK
    if args[1].lower() != b"on":
        raise syntax_error()
    await client.require("client|tracking", KEYS_ROLE)

    if options.prefixes and b"bcast" not in modes:
        raise ReplyError("ERR PREFIX option requires BCAST mode to be enabled")
    old = client.tracker.options if client.tracker else None
    options = replace(options, mode=_only_mode(modes, old))
    if options.mode == b"bcast":
        options = replace(options, prefixes=_joined(old.prefixes if old else (), options.prefixes))

    if tracker := client.tracker:
        tracker.options = options
        tracker.has_exception = tracker.has_broken_redirect = False
    else:
        # A table that appeared with the client's first read would invalidate all keys.
        await client.server.store.tables.ensure(client.database, client.role)
        await client.server.invalidator.start(client, options)
    return OK


@TABLE.add("client|caching", 3, NO_MULTI)
async def _caching(client: Client, args: Args) -> Reply:
    if client.tracker is None:
        raise ReplyError(
            "ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN "
            "or OPTOUT mode enabled"
        )
    mode = next((mode for mode, word in _EXCEPTIONS.items() if word == args[1].lower()), None)
    if mode is None:
        raise syntax_error()
    if mode != client.tracker.options.mode:
        raise ReplyError(
            b"ERR CLIENT CACHING %b is only valid when tracking is enabled in %b mode."
            % (args[1].upper(), mode.upper())
        )
    client.tracker.has_exception = True
    return OK


@TABLE.add("client|getredir", 2)
async def _getredir(client: Client, _args: Args) -> Reply:
    return (client.tracker.options.redirect or 0) if client.tracker else -1


@TABLE.add("client|trackinginfo", 2)
async def _trackinginfo(client: Client, _args: Args) -> Reply:
    if (tracker := client.tracker) is None:
        return {b"flags": Members([b"off"]), b"redirect": -1, b"prefixes": []}
    options = tracker.options
    flags = [b"on", options.mode] if options.mode else [b"on"]
    if tracker.has_exception:
        flags.append(b"caching-" + _EXCEPTIONS[options.mode])
    if tracker.has_broken_redirect:
        flags.append(b"broken_redirect")
    return {
        b"flags": Members(flags),
        b"redirect": options.redirect or 0,
        b"prefixes": options.prefixes,
    }

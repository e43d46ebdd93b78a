"""Commands about the connection itself."""

import math

import trio

from phantomdb.core.pacing import Slices
from phantomdb.server.redis.clients.logins import OPERATORS
from phantomdb.server.redis.clients.state import REDIS_VERSION, Client
from phantomdb.server.redis.commands.arguments import database, integer, syntax_error
from phantomdb.server.redis.commands.table import NO_KEY, Args, Table, wrong_arity
from phantomdb.server.redis.replies import OK, RESP2, RESP3, Reply, ReplyError, Verbatim, printable

TABLE = Table[Client]("connection", NO_KEY)
#: The command is allowed before a login.
NO_AUTH = "no_auth"
_LABEL_BYTES_MAX = 1_024


@TABLE.add("ping", -1)
async def _ping(client: Client, args: Args) -> Reply:
    if args[1:]:
        raise wrong_arity("ping")
    if client.subscriptions and client.protocol == RESP2:
        return [b"pong", args[0] if args else b""]
    return args[0] if args else "PONG"


@TABLE.add("echo", 2)
async def _echo(_client: Client, args: Args) -> Reply:
    return args[0]


@TABLE.add("select", 2)
async def _select(client: Client, args: Args) -> Reply:
    client.database = database(args[0])
    return OK


@TABLE.add("quit", -1, NO_AUTH)
async def _quit(client: Client, _args: Args) -> Reply:
    client.is_closing = True
    return OK


@TABLE.add("reset", 1, NO_AUTH)
async def _reset(client: Client, _args: Args) -> Reply:
    client.unsubscribe_all()
    client.server.invalidator.stop(client)
    client.queue, client.watched, client.muted = None, {}, 0
    client.database, client.protocol, client.login = 0, RESP2, None
    client.labels.pop("name", None)
    client.login = await client.server.logins.without_password(client.opened)
    return "RESET"


@TABLE.add("auth", -2, NO_AUTH)
async def _auth(client: Client, args: Args) -> Reply:
    if args[2:]:
        raise syntax_error()
    user = args[0] if args[1:] else b"default"
    client.login = await client.server.logins.by_password(client.opened, user, args[-1])
    return OK


@TABLE.add("hello", -1, NO_AUTH)
async def _hello(client: Client, args: Args) -> Reply:
    message = "Protocol version is not an integer or out of range"
    protocol = integer(args[0], message) if args else client.protocol
    if protocol not in (RESP2, RESP3):
        raise ReplyError("NOPROTO unsupported protocol version")
    rest, credentials, name = args[1:], None, None
    while rest:
        if rest[0].lower() == b"auth" and rest[2:]:
            credentials, rest = rest[1:3], rest[3:]
        elif rest[0].lower() == b"setname" and rest[1:]:
            name, rest = _label(rest[1], "Client names"), rest[2:]
        else:
            raise ReplyError(f"ERR Syntax error in HELLO option '{printable(rest[0])}'")
    if credentials:
        await _auth(client, credentials)
    if client.login is None:
        raise ReplyError(
            "NOAUTH HELLO must be called with the client already authenticated, otherwise the "
            "HELLO AUTH <user> <pass> option can be used to authenticate the client and select "
            "the RESP protocol version at the same time"
        )
    if name is not None:
        client.labels["name"] = name
    client.protocol = protocol
    return {
        b"server": b"redis",
        b"version": REDIS_VERSION.encode(),
        b"proto": protocol,
        b"id": client.number,
        b"mode": client.server.maintenance.settings.mode.encode(),
        b"role": b"master",
        b"modules": [],
    }


def _label(text: bytes, subject: str) -> str:
    if len(text) > _LABEL_BYTES_MAX:
        raise ReplyError(f"ERR {subject} cannot be longer than {_LABEL_BYTES_MAX} bytes.")
    if not all(ord("!") <= byte <= ord("~") for byte in text):
        raise ReplyError(f"ERR {subject} cannot contain spaces, newlines or special characters.")
    return text.decode()


@TABLE.add("client|id", 2)
async def _client_id(client: Client, _args: Args) -> Reply:
    return client.number


@TABLE.add("client|setname", 3)
async def _setname(client: Client, args: Args) -> Reply:
    client.labels["name"] = _label(args[1], "Client names")
    return OK


@TABLE.add("client|getname", 2)
async def _getname(client: Client, _args: Args) -> Reply:
    return client.labels.get("name", "").encode() or None


@TABLE.add("client|setinfo", 4)
async def _setinfo(client: Client, args: Args) -> Reply:
    attribute = printable(args[1]).lower()
    if attribute not in ("lib-name", "lib-ver"):
        raise ReplyError(f"ERR Unrecognized option '{printable(args[1])}'")
    client.labels[attribute] = _label(args[2], attribute)
    return OK


@TABLE.add("client|reply", 3)
async def _reply(client: Client, args: Args) -> Reply:
    match args[1].lower():
        case b"on":
            client.muted = 0
        case b"off":
            client.muted = math.inf
        case b"skip":
            client.muted = max(client.muted, 2)  # This command's reply, and the next.
        case _:
            raise syntax_error()
    return OK


@TABLE.add("client|no-evict", 3)
async def _no_evict(_client: Client, args: Args) -> Reply:
    """No client is ever evicted to free memory, so there is nothing to switch."""
    if args[1].lower() not in (b"on", b"off"):
        raise syntax_error()
    return OK


def _user(client: Client) -> str:
    return (client.login.role if client.login else "") or "default"


def _type(client: Client) -> bytes:
    return b"pubsub" if client.subscriptions else b"normal"


def _described(client: Client) -> str:
    flags = "P" * bool(client.subscriptions) + "x" * bool(client.queue) + "b" * bool(client.waiter)
    flags += "t" * bool(client.tracker)
    fields = {
        "id": client.number,
        "addr": client.opened.whence,
        "name": client.labels.get("name", ""),
        "age": int(trio.current_time() - client.opened_at),
        "flags": flags or "N",
        "db": client.database,
        "sub": len(client.channels),
        "psub": len(client.patterns),
        "ssub": len(client.shard_channels),
        "multi": len(client.queue.commands) if client.queue else -1,
        "cmd": client.last_command,
        "user": "_".join(_user(client).split()),
        "resp": client.protocol,
        "lib-name": client.labels.get("lib-name", ""),
        "lib-ver": client.labels.get("lib-ver", ""),
    }
    return " ".join(f"{name}={value}" for name, value in fields.items()) + "\n"


def visible_clients(client: Client) -> list[Client]:
    """Return the connections to this node that a client may see and close."""
    sees_all = client.login is not None and client.login.is_member(*OPERATORS)
    others = client.server.clients.values()
    return [
        other for other in others if sees_all or (other.login and other.login.role == client.role)
    ]


def _client_type(word: bytes) -> bytes:
    if word.lower() not in (b"normal", b"pubsub", b"master", b"replica", b"slave"):
        raise ReplyError(f"ERR Unknown client type '{printable(word)}'")
    return word.lower()


@TABLE.add("client|info", 2)
async def _client_info(client: Client, _args: Args) -> Reply:
    return Verbatim(_described(client))


@TABLE.add("client|list", -2)
async def _client_list(client: Client, args: Args) -> Reply:
    clients = visible_clients(client)
    match [word.lower() for word in args[1:]]:
        case [b"type", name]:
            wanted = _client_type(name)
            clients = [client for client in clients if _type(client) == wanted]
        case [b"id", _, *_]:
            numbers = {integer(word, "Invalid client ID") for word in args[2:]}
            clients = [client for client in clients if client.number in numbers]
        case [_, *_]:
            raise syntax_error()
    return Verbatim(
        "".join([_described(other) async for some in Slices(clients, 256) for other in some])
    )


@TABLE.add("client|kill", -3)
async def _client_kill(client: Client, args: Args) -> Reply:
    is_old_form = not args[2:]
    words = [b"addr", args[1], b"skipme", b"no"] if is_old_form else args[1:]
    if len(words) % 2:
        raise syntax_error()
    filters = dict(zip(map(bytes.lower, words[::2]), words[1::2], strict=True))
    skips_own = filters.pop(b"skipme", b"yes").lower()
    if skips_own not in (b"yes", b"no") or filters.keys() - {b"id", b"addr", b"type", b"user"}:
        raise syntax_error()
    if b"id" in filters:
        integer(filters[b"id"], "client-id should be greater than 0", least=1)
    if b"type" in filters:
        filters[b"type"] = _client_type(filters[b"type"])
    count = 0
    for other in visible_clients(client):
        facts = {
            b"id": b"%d" % other.number,
            b"addr": other.opened.whence.encode(),
            b"type": _type(other),
            b"user": _user(other).encode(),
        }
        if filters.items() <= facts.items() and not (other is client and skips_own == b"yes"):
            count += 1
            if other is client:
                client.is_closing = True
            else:
                other.kill()
    if is_old_form and not count:
        raise ReplyError("ERR No such client")
    return OK if is_old_form else count

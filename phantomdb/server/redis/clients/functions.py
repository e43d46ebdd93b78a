"""FUNCTION, which manages the libraries that FCALL calls.

A function runs with its caller's rights, so only operators may change libraries.
"""

from phantomdb.base.budget import Spending
from phantomdb.core.pacing import Slices
from phantomdb.server.redis.clients.logins import ADMIN
from phantomdb.server.redis.clients.state import Client
from phantomdb.server.redis.commands.dumps.payload import Body, sealed, string
from phantomdb.server.redis.commands.table import NO_KEY, Args, Table, bad_subcommand
from phantomdb.server.redis.patterns import matcher
from phantomdb.server.redis.replies import OK, Members, Reply, ReplyError, printable
from phantomdb.server.redis.scripts.registry import FunctionLibrary

TABLE = Table[Client]("scripting", NO_KEY)
#: Precedes each library's code in a payload.
_LIBRARY = b"\xf5"


@TABLE.add("function|load", -3, ADMIN)
async def _load(client: Client, args: Args) -> Reply:
    _, *options, code = args
    for option in options:
        if option.lower() != b"replace":
            raise ReplyError(f"ERR Unknown option given: {printable(option)}")
    registry = client.server.scripts.registry
    library = await registry.compile(code)
    await registry.store([library], replaces=bool(options))
    return library.name


@TABLE.add("function|delete", 3, ADMIN)
async def _delete(client: Client, args: Args) -> Reply:
    if not await client.server.scripts.registry.delete(args[1]):
        raise ReplyError("ERR Library not found")
    return OK


@TABLE.add("function|flush", -2, ADMIN)
async def _flush(client: Client, args: Args) -> Reply:
    if args[2:]:
        raise bad_subcommand("FUNCTION", args[0])
    if args[1:] and args[1].lower() not in (b"sync", b"async"):
        raise ReplyError("ERR FUNCTION FLUSH only supports SYNC|ASYNC option")
    await client.server.scripts.registry.store([], flushes=True)
    return OK


def _described(library: FunctionLibrary, *, has_code: bool) -> Reply:
    functions: list[Reply] = [
        {
            b"name": function.name,
            b"description": function.description,
            b"flags": Members(function.flags),
        }
        for function in library.functions
    ]
    code = {b"library_code": library.code} if has_code else {}
    return {b"library_name": library.name, b"engine": b"LUA", b"functions": functions, **code}


@TABLE.add("function|list", -2)
async def _list(client: Client, args: Args) -> Reply:
    has_code, pattern = False, None
    rest = iter(args[1:])
    for word in rest:
        if word.lower() == b"withcode" and not has_code:
            has_code = True
        elif word.lower() != b"libraryname" or pattern is not None:
            raise ReplyError(f"ERR Unknown argument {printable(word)}")
        elif (pattern := next(rest, None)) is None:
            raise ReplyError("ERR library name argument was not given")
    matches = matcher(b"*" if pattern is None else pattern.lower())
    libraries = Slices(await client.server.scripts.registry.all(), 1)
    return [
        _described(library, has_code=has_code)
        async for [library] in libraries
        if matches(library.name.lower())
    ]


@TABLE.add("function|dump", 2)
async def _dump(client: Client, _args: Args) -> Reply:
    libraries = await client.server.scripts.registry.all()
    return await sealed(b"".join(_LIBRARY + string(library.code) for library in libraries))


@TABLE.add("function|restore", -3, ADMIN)
async def _restore(client: Client, args: Args) -> Reply:
    if args[3:]:
        raise bad_subcommand("FUNCTION", args[0])
    policy = args[2].lower() if args[2:] else b"append"
    if policy not in (b"flush", b"append", b"replace"):
        raise ReplyError(
            "ERR Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE."
        )
    registry = client.server.scripts.registry
    libraries = []
    with Spending(client.new_budget(writes=True)):
        body = await Body.of(args[1])
        while not body.is_at_end:
            if body.take(1) != _LIBRARY:
                raise ReplyError("ERR given type is not a function")
            libraries.append(await registry.compile(await body.string()))
    await registry.store(libraries, replaces=policy == b"replace", flushes=policy == b"flush")
    return OK

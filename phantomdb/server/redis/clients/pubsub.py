"""The commands of pub/sub."""

from phantomdb.core.pacing import Slices
from phantomdb.server.redis.clients.state import Client
from phantomdb.server.redis.commands.arguments import check_fields, check_values
from phantomdb.server.redis.commands.table import NO_KEY, Args, Table
from phantomdb.server.redis.limits import PATTERNS_COST_MAX, PATTERNS_MAX, SUBSCRIPTIONS_MAX
from phantomdb.server.redis.patterns import cost_of, matcher
from phantomdb.server.redis.replies import Push, Reply, ReplyError, Several, encode

TABLE = Table[Client]("pubsub", NO_KEY)
#: The command is refused inside MULTI.
NO_MULTI = "no_multi"
#: The names of one control message, or of one step between other tasks.
_NAMES_AT_ONCE = 64


def _confirm(client: Client, confirmations: list[Push]) -> None:
    """Send confirmations at once, so that no message overtakes them."""
    client.flush(encode(Several(confirmations), client.protocol))


@TABLE.add("subscribe", -2, NO_MULTI, command=b"subscribe")
@TABLE.add("psubscribe", -2, NO_MULTI, command=b"psubscribe")
async def _subscribe(client: Client, args: Args, *, command: bytes) -> Reply:
    broker, is_pattern = client.server.broker, command.startswith(b"p")
    topics = broker.patterns if is_pattern else broker.channels
    own = client.patterns if is_pattern else client.channels
    check_fields(b"", args)
    if client.subscriptions + len(set(args) - own.keys()) > SUBSCRIPTIONS_MAX:
        raise ReplyError(f"ERR a connection may have {SUBSCRIPTIONS_MAX} subscriptions")
    if is_pattern and len(topics.subscribers.keys() | args) > PATTERNS_MAX:
        raise ReplyError(f"ERR a node may have {PATTERNS_MAX} patterns")
    distinct = Slices(dict.fromkeys(args if is_pattern else ()), 1)
    matchers = {it: (matcher(it), cost_of(it)) async for [it] in distinct}
    costs = topics.costs | {name: cost for name, (_, cost) in matchers.items()}
    if sum(costs.values()) > PATTERNS_COST_MAX:
        raise ReplyError(
            f"ERR the patterns of a node may search for {PATTERNS_COST_MAX} bytes between stars"
        )
    async for names in Slices(args):
        confirmations = []
        for name in names:
            topics.add(name, client, matchers.get(name))
            own[name] = None
            confirmations.append(Push([command, name, client.subscriptions]))
        _confirm(client, confirmations)
    return Several([])


@TABLE.add("unsubscribe", -1, NO_MULTI, command=b"unsubscribe")
@TABLE.add("punsubscribe", -1, NO_MULTI, command=b"punsubscribe")
async def _unsubscribe(client: Client, args: Args, *, command: bytes) -> Reply:
    broker, is_pattern = client.server.broker, command.startswith(b"p")
    topics = broker.patterns if is_pattern else broker.channels
    own = client.patterns if is_pattern else client.channels
    if not args and not own:
        return Push([command, None, client.subscriptions])
    async for names in Slices(args or list(own)):
        confirmations = []
        for name in names:
            if name in own:
                del own[name]
                topics.remove(name, client)
            confirmations.append(Push([command, name, client.subscriptions]))
        _confirm(client, confirmations)
    return Several([])


@TABLE.add("publish", 3)
async def _publish(client: Client, args: Args) -> Reply:
    check_fields(args[0], [])
    check_values(args)
    client.server.store.counts.published += 1
    return await client.server.broker.publish(*args)


@TABLE.add("pubsub|channels", -2)
async def _channels(client: Client, args: Args) -> Reply:
    if args[2:]:
        raise ReplyError(
            "ERR unknown subcommand or wrong number of arguments for 'channels'. Try PUBSUB HELP."
        )
    return await client.server.broker.active_channels(args[1] if args[1:] else b"*")


@TABLE.add("pubsub|numpat", 2)
async def _numpat(client: Client, _args: Args) -> Reply:
    return await client.server.broker.pattern_count()


@TABLE.add("pubsub|numsub", -2)
async def _numsub(client: Client, args: Args) -> Reply:
    check_fields(b"", args)
    reply: list[Reply] = []
    async for channels in Slices(args[1:], _NAMES_AT_ONCE):
        counts = await client.server.broker.subscriber_counts(channels)
        reply += [part for pair in zip(channels, counts, strict=True) for part in pair]
    return reply

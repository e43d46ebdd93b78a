"""The commands of pub/sub."""

from phantomdb.core.pacing import Slices
from phantomdb.server.redis.broker import Broker
from phantomdb.server.redis.clients.state import Client
from phantomdb.server.redis.commands.arguments import check_names, check_values
from phantomdb.server.redis.commands.table import (
    ALL_KEYS,
    NO_KEY,
    ONE_KEY,
    Args,
    Table,
    bad_subcommand,
)
from phantomdb.server.redis.limits import PATTERNS_COST_MAX, PATTERNS_MAX, SUBSCRIPTIONS_MAX
from phantomdb.server.redis.patterns import cost_of, matcher
from phantomdb.server.redis.replies import Push, Reply, ReplyError, ReplySequence, encode

TABLE = Table[Client]("pubsub", NO_KEY)
#: The command is refused inside MULTI.
NO_MULTI = "no_multi"
#: The names of one control message, or of one step between other tasks.
_NAMES_AT_ONCE = 64


def _confirm(client: Client, confirmations: list[Push]) -> None:
    """Send confirmations at once, so that no message overtakes them."""
    client.flush(encode(ReplySequence(confirmations), client.protocol))


def _count(client: Client, prefix: bytes) -> int:
    """Return the number in a confirmation. Shard channels are counted apart."""
    sharded = len(client.shard_channels)
    return sharded if prefix == b"s" else client.subscriptions - sharded


def _broker(client: Client, *, is_sharded: bool) -> Broker:
    return client.server.shard_broker if is_sharded else client.server.broker


@TABLE.add("subscribe", -2, NO_MULTI, prefix=b"")
@TABLE.add("psubscribe", -2, NO_MULTI, prefix=b"p")
@TABLE.add("ssubscribe", -2, NO_MULTI, ALL_KEYS, prefix=b"s")
async def _subscribe(client: Client, args: Args, *, prefix: bytes) -> Reply:
    command, is_pattern = prefix + b"subscribe", prefix == b"p"
    topics, own = client.topics(prefix)
    check_names(args)
    if client.subscriptions + len(set(args) - own.keys()) > SUBSCRIPTIONS_MAX:
        raise ReplyError(f"ERR a connection may have at most {SUBSCRIPTIONS_MAX} subscriptions")
    if is_pattern and len(topics.subscribers.keys() | args) > PATTERNS_MAX:
        raise ReplyError(f"ERR a node may have at most {PATTERNS_MAX} patterns")
    distinct = Slices(dict.fromkeys(args if is_pattern else ()), 1)
    matchers = {pattern: (matcher(pattern), cost_of(pattern)) async for [pattern] in distinct}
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
            confirmations.append(Push([command, name, _count(client, prefix)]))
        _confirm(client, confirmations)
    return ReplySequence([])


@TABLE.add("unsubscribe", -1, NO_MULTI, prefix=b"")
@TABLE.add("punsubscribe", -1, NO_MULTI, prefix=b"p")
@TABLE.add("sunsubscribe", -1, NO_MULTI, ALL_KEYS, prefix=b"s")
async def _unsubscribe(client: Client, args: Args, *, prefix: bytes) -> Reply:
    command = prefix + b"unsubscribe"
    topics, own = client.topics(prefix)
    if not args and not own:
        return Push([command, None, _count(client, prefix)])
    async for names in Slices(args or list(own)):
        confirmations = []
        for name in names:
            if name in own:
                del own[name]
                topics.remove(name, client)
            confirmations.append(Push([command, name, _count(client, prefix)]))
        _confirm(client, confirmations)
    return ReplySequence([])


@TABLE.add("publish", 3, is_sharded=False)
@TABLE.add("spublish", 3, "", ONE_KEY, is_sharded=True)
async def _publish(client: Client, args: Args, *, is_sharded: bool) -> Reply:
    check_names(args[:1])
    check_values(args)
    client.server.store.counts.published += 1
    return await _broker(client, is_sharded=is_sharded).publish(*args)


@TABLE.add("pubsub|channels", -2, is_sharded=False)
@TABLE.add("pubsub|shardchannels", -2, is_sharded=True)
async def _channels(client: Client, args: Args, *, is_sharded: bool) -> Reply:
    if args[2:]:
        raise bad_subcommand("PUBSUB", args[0])
    return await _broker(client, is_sharded=is_sharded).active_channels(
        args[1] if args[1:] else b"*"
    )


@TABLE.add("pubsub|numpat", 2)
async def _numpat(client: Client, _args: Args) -> Reply:
    return await client.server.broker.pattern_count()


@TABLE.add("pubsub|numsub", -2, is_sharded=False)
@TABLE.add("pubsub|shardnumsub", -2, is_sharded=True)
async def _numsub(client: Client, args: Args, *, is_sharded: bool) -> Reply:
    check_names(args)
    reply: list[Reply] = []
    async for channels in Slices(args[1:], _NAMES_AT_ONCE):
        counts = await _broker(client, is_sharded=is_sharded).subscriber_counts(channels)
        reply += [part for pair in zip(channels, counts, strict=True) for part in pair]
    return reply

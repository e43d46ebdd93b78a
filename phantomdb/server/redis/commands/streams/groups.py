"""XGROUP, which manages consumer groups, and XINFO, which describes streams."""

from phantomdb.server.redis.commands.arguments import check_names, integer
from phantomdb.server.redis.commands.streams.model import (
    ID_MAX,
    Deliveries,
    Group,
    Stream,
    entries_reply,
    id_text,
    parse_id,
)
from phantomdb.server.redis.commands.table import GROW, READ, WRITE, Args, Table, bad_subcommand
from phantomdb.server.redis.replies import OK, Reply, ReplyError, printable
from phantomdb.server.redis.store.keyspace import Keyspace

TABLE = Table[Keyspace]("stream", (2, 2, 1))
_FULL_COUNT = 10


def _options(args: Args, *, creates: bool) -> tuple[bool, int | None]:
    """Parse MKSTREAM and ENTRIESREAD."""
    makes_stream, read = False, -1
    rest = iter(args[4:])
    for word in map(bytes.lower, rest):
        if word == b"mkstream" and creates:
            makes_stream = True
        elif word == b"entriesread" and (text := next(rest, None)) is not None:
            if (read := integer(text)) < -1:
                raise ReplyError("ERR value for ENTRIESREAD must be positive or -1")
        else:
            raise bad_subcommand("XGROUP", args[0])
    return makes_stream, None if read < 0 else read


async def _existing(db: Keyspace, key: bytes) -> Stream:
    stream = await Stream.open(db, key)
    if not stream.exists:
        raise ReplyError(
            "ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may "
            "want to use the MKSTREAM option to create an empty stream automatically."
        )
    return stream


async def _named(stream: Stream, key: bytes, name: bytes) -> Deliveries:
    if (group := await stream.group(name)) is None:
        raise ReplyError(
            f"NOGROUP No such consumer group '{printable(name)}' for key name '{printable(key)}'"
        )
    return Deliveries(stream, group)


@TABLE.add("xgroup|create", -5, GROW)
async def _create(db: Keyspace, args: Args) -> Reply:
    _, key, name, position, *_ = args
    makes_stream, read = _options(args, creates=True)
    stream = await (Stream.open(db, key) if makes_stream else _existing(db, key))
    delivered_id = stream.header.last_id if position == b"$" else parse_id(position)
    check_names([name])
    if await stream.group(name):
        raise ReplyError("BUSYGROUP Consumer Group name already exists")
    stream.save_group(Group(name, stream.new_serial(), delivered_id, read))
    stream.notify("xgroup-create")
    return OK


@TABLE.add("xgroup|setid", -5, WRITE)
async def _setid(db: Keyspace, args: Args) -> Reply:
    _, key, name, position, *_ = args
    _, read = _options(args, creates=False)
    stream = await _existing(db, key)
    group = (await _named(stream, key, name)).group
    last_id = stream.header.last_id
    group.delivered_id = last_id if position == b"$" else parse_id(position, allows_ends=True)
    group.read = read
    stream.save_group(group)
    stream.notify("xgroup-setid")
    db.wake_readers(key)
    return OK


@TABLE.add("xgroup|destroy", 4, WRITE)
async def _destroy(db: Keyspace, args: Args) -> Reply:
    stream = await _existing(db, args[1])
    if group := await stream.group(args[2]):
        await stream.delete_group(group)
        stream.notify("xgroup-destroy")
        db.wake_readers(args[1])
    return int(group is not None)


@TABLE.add("xgroup|createconsumer", 5, GROW)
async def _createconsumer(db: Keyspace, args: Args) -> Reply:
    _, key, name, consumer = args
    deliveries = await _named(await _existing(db, key), key, name)
    check_names([consumer])
    if await deliveries.consumer(consumer):
        return 0
    await deliveries.seen(consumer, await db.clock_ms())
    deliveries.save()
    return 1


@TABLE.add("xgroup|delconsumer", 5, WRITE)
async def _delconsumer(db: Keyspace, args: Args) -> Reply:
    deliveries = await _named(await _existing(db, args[1]), args[1], args[2])
    if (consumer := await deliveries.consumer(args[3])) is None:
        return 0
    pending = consumer.pending
    await deliveries.delete_consumer(consumer)
    deliveries.stream.notify("xgroup-delconsumer")
    deliveries.save()
    return pending


async def _described(db: Keyspace, key: bytes) -> Stream:
    stream = await Stream.open(db, key)
    if not stream.exists:
        raise ReplyError("ERR no such key")
    return stream


async def _progress(stream: Stream, group: Group) -> dict[bytes, Reply]:
    """Describe how far a group has read. Its lag is unknown where deletions hide it."""
    read, added = group.read, stream.header.added
    if not added or read is None or await stream.has_gaps_from(group.delivered_id):
        read = await stream.added_until(group.delivered_id)
    return {
        b"last-delivered-id": id_text(group.delivered_id),
        b"entries-read": group.read,
        b"lag": None if read is None else added - read,
    }


@TABLE.add("xinfo|groups", 3, READ)
async def _groups(db: Keyspace, args: Args) -> Reply:
    stream = await _described(db, args[1])
    replies: list[Reply] = []
    for group in await stream.groups():
        await db.pacer.pause()
        sizes: dict[bytes, Reply] = {b"consumers": group.consumers, b"pending": group.pending}
        replies.append({b"name": group.name, **sizes, **await _progress(stream, group)})
    return replies


@TABLE.add("xinfo|consumers", 4, READ)
async def _consumers(db: Keyspace, args: Args) -> Reply:
    deliveries = await _named(await _described(db, args[1]), args[1], args[2])
    now_ms = await db.clock_ms()
    return [
        {
            b"name": consumer.name,
            b"pending": consumer.pending,
            b"idle": max(0, now_ms - consumer.seen_ms),
        }
        for consumer in await deliveries.consumers()
    ]


@TABLE.add("xinfo|stream", -3, READ)
async def _stream(db: Keyspace, args: Args) -> Reply:
    stream = await _described(db, args[1])
    header = stream.header
    totals: dict[bytes, Reply] = {
        b"length": header.length,
        # Clients expect these two, though entries are rows here.
        b"radix-tree-keys": 0,
        b"radix-tree-nodes": 0,
        b"last-generated-id": id_text(header.last_id),
        b"max-deleted-entry-id": id_text(header.deleted_id),
        b"entries-added": header.added,
        b"recorded-first-entry-id": id_text(await stream.first_id()),
    }
    match [word.lower() for word in args[2:]]:
        case []:
            totals[b"groups"] = len(await stream.groups())
            for name, reverse in ((b"first-entry", False), (b"last-entry", True)):
                found = await entries_reply(await stream.between(0, ID_MAX, 1, reverse=reverse))
                totals[name] = next(iter(found), None)
            return totals
        case [b"full"]:
            count = _FULL_COUNT
        case [b"full", b"count", text]:
            count = _FULL_COUNT if integer(text) < 0 else integer(text)
        case _:
            raise bad_subcommand("XINFO", args[0])
    totals[b"entries"] = await entries_reply(await stream.between(0, ID_MAX, count or None))
    groups = [Deliveries(stream, group) for group in await stream.groups()]
    totals[b"groups"] = [await _in_full(db, group, count or None) for group in groups]
    return totals


async def _in_full(db: Keyspace, deliveries: Deliveries, count: int | None) -> Reply:
    group = deliveries.group
    consumers: list[Reply] = []
    for consumer in await deliveries.consumers():
        await db.pacer.pause()
        own = await deliveries.between(0, ID_MAX, count, consumer)
        consumers.append(
            {
                b"name": consumer.name,
                b"seen-time": consumer.seen_ms,
                b"pel-count": consumer.pending,
                b"pending": [
                    [id_text(pending.id), pending.delivered_ms, pending.deliveries]
                    for pending in own
                ],
            }
        )
    await db.pacer.pause()
    pending = await deliveries.between(0, ID_MAX, count)
    return {
        b"name": group.name,
        **await _progress(deliveries.stream, group),
        b"pel-count": group.pending,
        b"pending": [
            [id_text(entry.id), entry.consumer, entry.delivered_ms, entry.deliveries]
            for entry in pending
        ],
        b"consumers": consumers,
    }

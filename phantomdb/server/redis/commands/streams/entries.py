"""Commands that add, read, delete and trim the entries of a stream."""

from dataclasses import dataclass

from phantomdb.server.redis.commands.arguments import check_length, integer, syntax_error
from phantomdb.server.redis.commands.streams.model import (
    ID_MAX,
    PART_MAX,
    SEQUENCE_BITS,
    Stream,
    entries_reply,
    id_text,
    parse_bound,
    parse_id,
)
from phantomdb.server.redis.commands.table import GROW, READ, WRITE, Args, Table, wrong_arity
from phantomdb.server.redis.replies import NULL_ARRAY, OK, Reply, ReplyError
from phantomdb.server.redis.store.keyspace import Keyspace

TABLE = Table[Keyspace]("stream")
#: Approximate trimming removes multiples of this many entries, and by default at most 100 of those.
_TRIM_STEP = 100
#: The most that CBOR adds to a field or value.
_WORD_BYTES = 5


@dataclass(slots=True)
class _Trim:
    """The options of XTRIM, which XADD has too."""

    length: int | None = None
    least_id: int | None = None
    is_approximate: bool = False
    limit: int | None = None

    @property
    def has_threshold(self) -> bool:
        return self.length is not None or self.least_id is not None

    def parse(self, words: Args) -> int:
        """Parse one option at the start of `words`, and return the number of its words, or 0."""
        option = words[0].lower()
        if option == b"limit" and words[1:]:
            self.limit = integer(words[1])
            if self.limit < 0:
                raise ReplyError("ERR The LIMIT argument must be >= 0.")
            return 2
        if option not in (b"maxlen", b"minid") or not words[1:]:
            return 0
        if self.has_threshold:
            raise ReplyError(
                "ERR syntax error, MAXLEN and MINID options at the same time are not compatible"
            )
        at = 2 if words[2:] and words[1] in (b"~", b"=") else 1
        self.is_approximate = words[at - 1] == b"~"
        if option == b"minid":
            self.least_id = parse_id(words[at])
        else:
            self.length = integer(words[at])
            if self.length < 0:
                raise ReplyError("ERR The MAXLEN argument must be >= 0.")
        return at + 1

    def check(self, *, is_required: bool) -> None:
        if self.limit and not self.has_threshold:
            raise ReplyError(
                "ERR syntax error, LIMIT cannot be used without specifying a trimming strategy"
            )
        if is_required and not self.has_threshold:
            raise ReplyError("ERR syntax error, XTRIM must be called with a trimming strategy")
        if self.limit is not None and not self.is_approximate:
            raise ReplyError("ERR syntax error, LIMIT cannot be used without the special ~ option")

    async def excess(self, stream: Stream, new_id: int | None = None) -> list[int]:
        """Return the IDs to remove, from a stream that is about to get the entry `new_id`."""
        if not self.has_threshold:
            return []
        length = stream.header.length + (new_id is not None)
        last = ID_MAX if self.least_id is None else self.least_id - 1
        most = self._whole_steps(max(0, length - (self.length or 0)), length)
        if not most:
            return []
        found = await stream.ids(0, last, most)
        if new_id is not None and new_id <= last and len(found) < most:
            found.append(new_id)
        return found[: self._whole_steps(len(found), length)]

    def _whole_steps(self, count: int, length: int) -> int:
        if not self.is_approximate:
            return count
        count = min(count, 100 * _TRIM_STEP if self.limit is None else self.limit or count)
        return count if count == length else count - count % _TRIM_STEP


def check_entry(words: Args) -> None:
    """Refuse fields and values that do not fit a row."""
    check_length(sum(map(len, words)) + _WORD_BYTES * (len(words) - 2))


def _parse_new_id(text: bytes) -> range:
    """Return the IDs that XADD may choose from; all of them for `*`."""
    if text == b"*":
        return range(ID_MAX + 1)
    if text.endswith(b"-*"):
        first = parse_id(text[:-1] + b"0")
        return range(first, first + PART_MAX + 1)
    return range(first := parse_id(text), first + 1)


@TABLE.add("xadd", -5, GROW)
async def _xadd(db: Keyspace, args: Args) -> Reply:
    # Parse the arguments.
    trim, at, creates = _Trim(), 1, True
    while at < len(args):
        if args[at].lower() == b"nomkstream":
            creates, at = False, at + 1
        elif used := trim.parse(args[at : at + 3]):
            at += used
        else:
            break
    allowed = _parse_new_id(args[at]) if args[at:] else range(0)
    trim.check(is_required=False)
    words = args[at + 1 :]
    if not words or len(words) % 2:
        raise wrong_arity("xadd")
    if allowed.stop == 1:
        raise ReplyError("ERR The ID specified in XADD must be greater than 0-0")

    stream = await Stream.open(db, args[0])
    if not stream.exists and not creates:
        return None
    check_entry(words)

    # Choose an ID above the stream's last one.
    if stream.header.last_id == ID_MAX:
        raise ReplyError(
            "ERR The stream has exhausted the last possible ID, unable to add more items"
        )
    least = await db.clock_ms() << SEQUENCE_BITS if args[at] == b"*" else allowed.start
    new_id = max(least, stream.header.last_id + 1)
    if new_id >= allowed.stop:
        raise ReplyError(
            "ERR The ID specified in XADD is equal or smaller than the target stream top item"
        )

    # Append the entry, trim the stream, and wake blocked readers.
    excess = await trim.excess(stream, new_id)  # Reaches a limit before anything has changed.
    stream.append(new_id, words)
    await stream.delete(excess)
    stream.save()
    db.wake_readers(args[0])
    stream.notify("xadd")
    if excess:
        stream.notify("xtrim")
    return id_text(new_id)


@TABLE.add("xtrim", -4, WRITE)
async def _xtrim(db: Keyspace, args: Args) -> Reply:
    trim, at = _Trim(), 1
    while at < len(args):
        if not (used := trim.parse(args[at : at + 3])):
            raise syntax_error()
        at += used
    trim.check(is_required=True)
    stream = await Stream.open(db, args[0])
    if deleted := await stream.delete(await trim.excess(stream)):
        stream.notify("xtrim")
        stream.save()
    return len(deleted)


@TABLE.add("xdel", -3, WRITE)
async def _xdel(db: Keyspace, args: Args) -> Reply:
    stream = await Stream.open(db, args[0])
    if not stream.exists:
        return 0
    if deleted := await stream.delete([parse_id(argument) for argument in args[1:]]):
        stream.header.deleted_id = max(stream.header.deleted_id, *deleted)
        stream.notify("xdel")
        stream.save()
    return len(deleted)


@TABLE.add("xlen", 2, READ)
async def _xlen(db: Keyspace, args: Args) -> Reply:
    return (await Stream.open(db, args[0])).header.length


@TABLE.add("xrange", -4, READ, reverse=False)
@TABLE.add("xrevrange", -4, READ, reverse=True)
async def _xrange(db: Keyspace, args: Args, *, reverse: bool) -> Reply:
    first = parse_bound(args[1 + reverse], is_end=False)
    last = parse_bound(args[2 - reverse], is_end=True)
    count = None
    for at in range(3, len(args), 2):
        if args[at].lower() != b"count" or not args[at + 1 :]:
            raise syntax_error()
        count = max(0, integer(args[at + 1]))
    stream = Stream(db, args[0])
    if stream.exists and count == 0:
        return NULL_ARRAY
    return await entries_reply(await stream.between(first, last, count, reverse=reverse))


@TABLE.add("xsetid", -3, GROW)
async def _xsetid(db: Keyspace, args: Args) -> Reply:
    last_id, added, deleted_id = parse_id(args[1]), None, 0
    for at in range(2, len(args), 2):
        match [args[at].lower(), *args[at + 1 : at + 2]]:
            case [b"entriesadded", text]:
                if (added := integer(text)) < 0:
                    raise ReplyError("ERR entries_added must be positive")
            case [b"maxdeletedid", text]:
                if (deleted_id := parse_id(text)) > last_id:
                    raise _too_small("the provided max_deleted_entry_id")
            case _:
                raise syntax_error()
    stream = await Stream.open(db, args[0])
    header = stream.header
    if not stream.exists:
        raise ReplyError("ERR no such key")
    if await stream.ids(last_id + 1, ID_MAX, 1):
        raise _too_small("the target stream top item")
    if added is not None and added < header.length:
        raise ReplyError(
            "ERR The entries_added specified in XSETID is smaller than the target stream length"
        )
    header.last_id, header.deleted_id = last_id, deleted_id or header.deleted_id
    header.added = header.added if added is None else added
    stream.notify("xsetid")
    stream.save()
    return OK


def _too_small(than: str) -> ReplyError:
    return ReplyError(f"ERR The ID specified in XSETID is smaller than {than}")

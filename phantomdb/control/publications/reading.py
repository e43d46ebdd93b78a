"""Reads a slot's changes as the rows of `pg_logical_slot_peek_binary_changes`."""

import math
from collections.abc import Mapping

from phantomdb.base.errors import UsageError, by_sqlstate
from phantomdb.control.publications.commands import start_with
from phantomdb.control.publications.holder import Holder
from phantomdb.control.publications.journal import Head
from phantomdb.control.publications.slots import Slot
from phantomdb.logical.pgoutput import format_lsn, parse_lsn
from phantomdb.logical.records import Selector

#: One call's rows are held in memory, and pass to the core in one piece.
RESULT_BYTES_MAX = 32 << 20
_ROW_BYTES = 128
#: Fields of a Begin message.
_COMMIT_LSN = slice(1, 9)
_XID = slice(-4, None)


async def _options(holder: Holder, array: str) -> dict[str, str]:
    with await holder.node.connect() as db:
        found = await db.execute("SELECT pg_catalog.unnest($1::text::text[])", array)
    words = [value for [value] in found.rows]
    if len(words) % 2 or None in words:
        raise UsageError("the options must be pairs of a name and a value, without nulls")
    return dict(zip(words[::2], words[1::2], strict=True))


async def read(
    holder: Holder, slot: Slot, head: Head, arguments: Mapping[str, str]
) -> tuple[list[list[str]], int]:
    """Return whole transactions from a held slot, and the position after them."""
    options = await _options(holder, arguments.get("options", "{}"))
    command = start_with(slot.name, slot.confirmed_lsn, options)
    await holder.check_publications(command.publications)
    last_lsn = parse_lsn(arguments.get("upto_lsn", "0/0")) or math.inf
    rows_max = int(arguments.get("upto_nchanges", 0)) or math.inf

    first_chunk, offset = await holder.journal.restart_for(command.lsn, slot.restart_chunk)
    selector = Selector(
        slot.database,
        command.publications,
        offset=offset,
        start=command.lsn,
        has_messages=command.has_messages,
    )
    rows: list[list[str]] = []
    xid = size_bytes = 0
    end_lsn = command.lsn
    for number in range(first_chunk, head.end_chunk):
        await holder.renew()
        for lsn, message in selector.feed(await holder.journal.chunk(number)):
            if not xid:
                # This is a Begin, or a logical message outside any transaction.
                is_begin = message.startswith(b"B")
                commit_lsn = int.from_bytes(message[_COMMIT_LSN]) if is_begin else lsn - 1
                if commit_lsn >= last_lsn or len(rows) >= rows_max:
                    return rows, end_lsn
                xid = int.from_bytes(message[_XID]) if is_begin else 0

            # The description of a table has no position of its own.
            end_lsn = lsn or end_lsn
            rows.append([format_lsn(end_lsn), str(xid), "\\x" + message.hex()])
            if message.startswith(b"C"):
                xid = 0

            size_bytes += _ROW_BYTES + len(message)
            if size_bytes > RESULT_BYTES_MAX:
                hint = "Pass a lower upto_nchanges, or use a replication connection."
                raise by_sqlstate("54000", "the changes are too large for one call", hint=hint)
    return rows, selector.position

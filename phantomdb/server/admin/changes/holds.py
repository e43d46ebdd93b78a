"""Retention holds: each keeps the row versions of all tables from a timestamp on, until it expires.

A hold is a row of group 2, which the core of every node follows
(`rust_core/txn/leader/src/catalog/holds.rs`). It promises nothing by itself: a read of changes
fails if the versions were gone already.
"""

import json
from typing import Any

from phantomdb.base.errors import LimitExceeded, UsageError
from phantomdb.base.groups import ROWS_GROUP
from phantomdb.control.catalog.holds import HEAD, encode_hold
from phantomdb.control.catalog.keys import HOLDS
from phantomdb.core import Node
from phantomdb.core.changes import COUNTER_BITS, seconds
from phantomdb.core.rows import Row, RowSpan, RowWrite
from phantomdb.server.admin.calls import Call, Response, taken
from phantomdb.server.admin.changes.timestamps import now_from, timestamp

_KINDS = ("backup", "feed", "region")
#: The default and the longest time from a hold's last advance to its expiry.
_TTL_S, _TTL_S_MAX = 86_400, 30 * 86_400
#: The most unexpired holds, since all are read at once.
_HOLDS_MAX = 1_000
_NAME_CHARACTERS_MAX, _DETAIL_CHARACTERS_MAX = 128, 512


def _shown(row: Row, now: int) -> dict[str, Any]:
    at, expiry = HEAD.unpack_from(row.value)
    return dict(json.loads(row.value[HEAD.size :])) | {
        "ts": str(at),
        "age_s": max(0.0, seconds(now, at)),
        "updated_s": max(0.0, seconds(now, row.version)),
        "expires_in_s": seconds(expiry, now),
    }


async def list_holds(node: Node) -> list[dict[str, Any]]:
    """Return all holds, oldest first. Raises as `Node.read_rows` does."""
    [rows] = await node.read_rows(ROWS_GROUP, [RowSpan(HOLDS)])
    now = node.hlc()
    return [_shown(row, now) for row in sorted(rows, key=lambda row: row.value)]


def _name(body: dict[str, object]) -> str:
    name = taken(body, "name", "")
    if not (0 < len(name) <= _NAME_CHARACTERS_MAX and name.isprintable()):
        raise UsageError(
            f"a hold's name must have 1 to {_NAME_CHARACTERS_MAX} printable characters"
        )
    return name


async def _exists(node: Node, name: str) -> bool:
    [rows] = await node.read_rows(ROWS_GROUP, [RowSpan(HOLDS, [name])])
    return bool(rows)


async def show(call: Call) -> Response:
    """List the holds."""
    return Response.of(await list_holds(call.services.node))


async def take(call: Call) -> Response:
    """Take a hold, or move it. Only a new one is audited."""
    body, node = call.body("name", "ts", "kind", "detail", "ttl_s"), call.services.node
    name, at = _name(body), timestamp(body, "ts")
    kind, ttl_s = taken(body, "kind", "feed"), taken(body, "ttl_s", _TTL_S)
    if kind not in _KINDS:
        raise UsageError(f"a hold's kind must be one of {', '.join(_KINDS)}")
    if not 0 < ttl_s <= _TTL_S_MAX:
        raise UsageError(f"a hold must last for 1 to {_TTL_S_MAX} seconds")
    detail = taken(body, "detail", "")[:_DETAIL_CHARACTERS_MAX]
    now, _ = await now_from(node, at)
    at = now if at is None else at
    writes = []
    if not await _exists(node, name):
        holds = await list_holds(node)
        writes = [
            RowWrite(HOLDS, [hold["name"]], None, None)
            for hold in holds
            if hold["expires_in_s"] <= 0
        ]
        if len(holds) - len(writes) >= _HOLDS_MAX:
            hint = "See `phantomdb hold list`."
            raise LimitExceeded(f"the limit of {_HOLDS_MAX} holds is reached", hint=hint)
        await call.audit({"name": name, "kind": kind, "ts": str(at)})
    fields = {"name": name, "kind": kind, "detail": detail, "role": call.caller.role}
    value = encode_hold(fields, at, now + (ttl_s * 1_000 << COUNTER_BITS))
    writes = [write for write in writes if write.key != [name]]
    await node.write_rows(ROWS_GROUP, [*writes, RowWrite(HOLDS, [name], value, None)])
    return Response.of({"name": name, "ts": str(at)})


async def release(call: Call) -> Response:
    """Release a hold."""
    name, node = _name(call.body("name")), call.services.node
    if not await _exists(node, name):
        return Response.of({"error": f'there is no hold "{name}"'}, 404)
    await call.audit({"name": name})
    await node.write_rows(ROWS_GROUP, [RowWrite(HOLDS, [name], None, None)])
    return Response.of({"name": name})

"""The shipped node, with routes that change single keys without SQL, and that check the tables.

    with running_cluster(tmp_path, command=tampering.COMMAND) as cluster:
        tampering.remove(cluster.nodes[0], "orders_by_day", [3, 17])

A key is a list of the stored integers and texts. Run as a program, this is that node.
"""

import json
import sys
from dataclasses import asdict
from unittest.mock import patch

from phantomdb.base.groups import ROWS_GROUP
from phantomdb.cli import main
from phantomdb.client.admin import Admin
from phantomdb.control.catalog.descriptors import Table, decode_any
from phantomdb.control.catalog.keys import TABLES
from phantomdb.core.rows import RowSpan, RowWrite
from phantomdb.server.admin import dispatch
from phantomdb.server.admin.calls import Response
from phantomdb.server.admin.changes.holds import list_holds
from phantomdb.server.admin.check import Check
from phantomdb.server.admin.consistency import check_tables, snapshot, tables
from phantomdb.server.admin.login import Power

COMMAND = (sys.executable, "-P", __file__)
CHECK_S = 240.0


def remove(node, relation, key):
    """Delete a row of a table, or an entry of an index."""
    Admin(node.admin).ask("POST", "/test/tamper", {"relation": relation, "key": key})


def copy(node, relation, key, to, *, to_next_shard=False, into=None):
    """Write the value of a key under another, by default in the same relation."""
    body = {"relation": relation, "key": key, "to": to, "shift": int(to_next_shard), "into": into}
    Admin(node.admin).ask("POST", "/test/tamper", body)


def check(node, *, meanwhile=()):
    """Return the report. Each check runs one list of `meanwhile`, once it has its snapshot."""
    admin = Admin(node.admin, timeout_s=CHECK_S)
    return json.loads(admin.ask("POST", "/test/check", {"meanwhile": meanwhile}))


async def _shards(node, name):
    """Return the group and the relation of each shard of a table or index."""
    [rows] = await node.read_rows(ROWS_GROUP, [RowSpan(TABLES)])
    return [
        (group, (group - 1) << 32 | it.storage_id)
        for table in (decode_any(row.value) for row in rows)
        if isinstance(table, Table)
        for it in (table, *table.indexes)
        if it.name == name
        for group in (table.sharding.groups if table.sharding else [ROWS_GROUP])
    ]


async def _tamper(call):
    body, node = call.body("relation", "key", "to", "shift", "into"), call.services.node
    targets = await _shards(node, body.get("into") or body["relation"])
    for at, (group, relation) in enumerate(await _shards(node, body["relation"])):
        [found] = await node.read_rows(group, [RowSpan(relation, body["key"])])
        if found:
            target_group, target = targets[(at + body.get("shift", 0)) % len(targets)]
            key, value = (body["to"], found[0].value) if "to" in body else (body["key"], None)
            await node.write_rows(target_group, [RowWrite(target, key, value, None)])
            return Response.of({})
    return Response.of({"error": "no such key"}, 404)


async def _check(call):
    pending, node = call.body("meanwhile")["meanwhile"], call.services.node
    scan, catch_up, held = snapshot.Snapshot.scan, tables._TableCheck._catch_up, []

    async def disturb(check):
        with await node.connect() as db:
            for text in pending.pop(0) if pending else ():
                await db.execute(text)
        await catch_up(check)

    async def note_holds(*arguments):
        await scan(*arguments)
        held.append([it["kind"] for it in await list_holds(node)])

    report = Check("tables")
    with (
        patch.object(tables._TableCheck, "_catch_up", disturb),
        patch.object(snapshot.Snapshot, "scan", note_holds),
    ):
        await check_tables(node, report)
    return Response.of(asdict(report) | report.counts | {"held": held})


if __name__ == "__main__":
    dispatch.PATIENCE_S = CHECK_S
    # Small tables then take several pages and a hold, as large ones do.
    snapshot.PAGE_BYTES = 16 << 10
    snapshot.RENEW_S = 0
    dispatch.ROUTES["POST", "/test/tamper"] = Power.ADMIN, _tamper
    dispatch.ROUTES["POST", "/test/check"] = Power.ADMIN, _check
    main(["start", *sys.argv[1:]])

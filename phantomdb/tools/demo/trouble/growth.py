"""The growth demo: a node joins during transfers, and shards and tenants move to it."""

import json
from collections import defaultdict
from contextlib import closing
from typing import Any

from phantomdb.base.errors import NoLeader
from phantomdb.base.world import Clock
from phantomdb.client.admin import Admin
from phantomdb.tools.demo.check import Checks
from phantomdb.tools.demo.sessions import connect
from phantomdb.tools.demo.trouble import (
    Writer,
    Writes,
    check_books,
    check_sums,
    show_writes,
    tenants,
    transfers,
)
from phantomdb.tools.processes import Cluster, Deadline, NodeProcess

#: How long the shards may take to move.
MOVES_S = 300.0
#: Acknowledged transfers between two polls of the moves.
WRITES_PER_POLL = 20

_COPIES = """
SELECT nodeport, shard_index FROM citus_shards JOIN phantom_shards AS shard USING (shardid)
 WHERE shard.table_name = 'accounts'::regclass ORDER BY shard_index"""


def add_node(cluster: Cluster, checks: Checks, clock: Clock, before: Writes | None) -> None:
    """Add a node under transfers, and check its share and the books, which begin with `before`."""
    output, teller, auditor = checks.output, cluster.nodes[0], cluster.nodes[-1]
    if before is None:
        with connect(teller.pg) as db:
            transfers.open_accounts(db)
    tenants.create(teller, checks)
    writer = Writer(teller, transfers.book, cluster.watch, clock)
    if before is not None:
        writer.writes = Writes(before.acknowledged, before.unknown, before.refused)
    with closing(writer), transfers.auditing(auditor) as sums:
        joiner = cluster.add(wait=False)
        output.say(f"{joiner.name} starts with --join {teller.peer}. Rebalancing begins by itself.")
        status = _write_until_moved(writer, joiner, checks, Deadline(clock, MOVES_S))
        joiner.wait_ready()
    output.say("")
    _show_copies(cluster, status, checks)
    output.say("")
    tenants.check_spread(cluster, joiner, checks)
    output.say("")
    show_writes(writer.writes, output)
    job, share = status["job"] or {}, _copies_on(joiner, status)
    holds = job.get("state") == "finished" and share > 0
    detail = f"{share} copies, after {job.get('moves_done', 0)} moves"
    checks.add(f"{joiner.name} has its share of the shards", holds=holds, detail=detail)
    check_sums(sums, checks, when=" while shards moved")
    check_books(joiner, writer.writes, checks, when="after the moves")


def _write_until_moved(
    writer: Writer, joiner: NodeProcess, checks: Checks, deadline: Deadline
) -> dict[str, Any]:
    """Book transfers and print the finished copies, until the job ends. Returns the last status."""
    status: dict[str, Any] = {"job": None, "nodes": []}
    shown: set[int] = set()
    while deadline.left_s:
        writer.write_until(len(writer.writes.acknowledged) + WRITES_PER_POLL)
        try:
            status = json.loads(Admin(writer.node.admin).ask("GET", "/v1/rebalance"))
        except NoLeader:
            continue
        for move in status["job"]["moves"] if status["job"] else ():
            is_copy = move["state"] == "finished" and move["action"] != "lead"
            if is_copy and move["group"] not in shown:
                shown.add(move["group"])
                way = f"{move['from'] or 'new copy'} -> {move['to']}"
                checks.output.say(f"  group {move['group']:>3}: {way} ({move['reason']})")
        if status["state"] == "idle" and _copies_on(joiner, status):
            break
    return status


def _copies_on(node: NodeProcess, status: dict[str, Any]) -> int:
    return sum(entry["copies"] for entry in status["nodes"] if entry["name"] == node.name)


def _show_copies(cluster: Cluster, status: dict[str, Any], checks: Checks) -> None:
    held: defaultdict[int, list[str]] = defaultdict(list)
    with connect(cluster.nodes[0].pg) as db:
        for port, index in db.execute(_COPIES):
            held[port].append(str(index))
    leads = {node["name"]: node["leaders"] for node in status["nodes"]}
    checks.output.table(
        ("node", "copies", "leads", "shards"),
        [
            (node.name, len(held[node.pg.port]), leads.get(node.name), " ".join(held[node.pg.port]))
            for node in cluster.nodes
        ],
    )

"""The routes that list the shards of distributed and reference tables, and abandon lost ones."""

from phantomdb.base.errors import UsageError
from phantomdb.base.groups import ROWS_GROUP
from phantomdb.control.catalog.descriptors import Table
from phantomdb.control.sharding.rebalancing import abandoning
from phantomdb.server.admin.calls import Call, Response, Routes, taken
from phantomdb.server.admin.login import Power


async def _list_shards(call: Call) -> Response:
    node = call.services.node
    await node.barrier(ROWS_GROUP)
    tables = [(name, Table.decode(encoded)) for name, encoded in await node.distributed_tables()]
    survey = call.services.rebalancing.survey
    name_of = survey.membership.nodes.name_of
    leaders = {group: name_of(leader) for group, leader in survey.leaders().items()}
    repairing = {
        placement.group for placement in survey.store.placements.values() if placement.needs_repair
    }
    return Response.of(
        [
            {
                "database": database,
                "table": f"{table.schema}.{table.name}",
                "type": "distributed" if table.sharding else "reference",
                "column": _column(table),
                "shard": shard,
                "group": group,
                "leader": leaders.get(group),
                "replicas": [name_of(holder) for holder in survey.holders(group)],
                "needs_repair": group in repairing,
            }
            for database, table in tables
            for group, shard in table.shard_ids().items()
        ]
    )


def _column(table: Table) -> str | None:
    number = table.sharding and table.sharding.column
    return table.columns[number - 1].name if number else None


async def _abandon(call: Call) -> Response:
    sent, survey = call.body("groups", "dry_run"), call.services.rebalancing.survey
    groups = taken(sent, "groups", list[int]())
    if not groups or not all(type(group) is int for group in groups):
        raise UsageError('"groups" must be a list of the numbers of shard groups')
    loss = await abandoning.assess(survey, set(groups))
    if not taken(sent, "dry_run", default=False):
        await call.audit(sent)
        loss = await abandoning.abandon(survey, set(groups), call.caller.role)
    emptied = [
        {"group": group, "tables": tables} for group, tables in loss.tables.items() if tables
    ]
    removed = [loss.cluster.hosts[node].name for node in loss.nodes]
    return Response.of({"emptied": emptied, "removed": removed})


ROUTES: Routes = {
    ("GET", "/v1/shards"): (Power.MONITOR, _list_shards),
    ("POST", "/v1/shards/abandon"): (Power.ADMIN, _abandon),
}

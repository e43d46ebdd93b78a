"""`GET /v1/shards`: the shards of all distributed and reference tables, and where they are."""

from phantomdb.base.groups import ROWS_GROUP
from phantomdb.control.catalog.descriptors import Table
from phantomdb.control.catalog.keys import SHARD_ID_FACTOR
from phantomdb.server.admin.calls import Call, Response, Routes
from phantomdb.server.admin.login import Power


async def _list_shards(call: Call) -> Response:
    node = call.services.node
    await node.barrier(ROWS_GROUP)
    tables = [(name, Table.decode(it)) for name, it in await node.distributed_tables()]
    survey = call.services.rebalancing.survey
    name_of = survey.membership.nodes.name_of
    leaders = {group: name_of(leader) for group, leader in survey.leaders().items()}
    return Response.of(
        [
            {
                "database": database,
                "table": f"{table.schema}.{table.name}",
                "type": "distributed" if table.sharding else "reference",
                "column": table.sharding and table.columns[table.sharding.column - 1].name,
                "shard": table.oid * SHARD_ID_FACTOR + index,
                "group": group,
                "leader": leaders.get(group),
                "replicas": [name_of(holder) for holder in survey.holders(group)],
            }
            for database, table in tables
            for index, group in enumerate(_groups(table))
        ]
    )


def _groups(table: Table) -> range:
    sharding = table.sharding
    first, count = (sharding.first_set, sharding.count) if sharding else (table.colocation, 1)
    return range(first + 1, first + 1 + count)


ROUTES: Routes = {("GET", "/v1/shards"): (Power.MONITOR, _list_shards)}

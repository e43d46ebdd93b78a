"""`GET /v1/shards`: the shards of all distributed and reference tables, with their leaders."""

from phantomdb.catalog.descriptors import Table
from phantomdb.catalog.keys import ROWS_GROUP
from phantomdb.serve.admin.calls import Call, Response, Routes
from phantomdb.serve.admin.login import Power

#: A shard's id is its table's OID times this, plus its index, as in `pg_dist_shard`.
_ID_FACTOR = 1_000


async def _list_shards(call: Call) -> Response:
    node = call.services.node
    await node.barrier(ROWS_GROUP)
    tables = [(name, Table.decode(it)) for name, it in await node.distributed_tables()]
    names = {number: name for number, (name, _) in node.members.items()}
    leaders = {group.id: names.get(group.leader) for group in node.status()}
    return Response.of(
        [
            {
                "database": database,
                "table": f"{table.schema}.{table.name}",
                "type": "distributed" if table.sharding else "reference",
                "column": table.sharding and table.columns[table.sharding.column - 1].name,
                "shard": table.oid * _ID_FACTOR + index,
                "group": group,
                "leader": leaders.get(group),
                "replicas": list(names.values()),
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

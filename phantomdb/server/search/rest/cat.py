"""`_cat`: tables of the cluster's state, as aligned text or as JSON."""

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import partial

from phantomdb.base.groups import SYSTEM_GROUP
from phantomdb.server.search import health, values
from phantomdb.server.search.errors import illegal
from phantomdb.server.search.rest import cluster
from phantomdb.server.search.rest.calls import Call, Router
from phantomdb.server.search.rest.indices import refresh_replicas

_PARAMETERS = (
    "format",
    "v",
    "h",
    "s",
    "bytes",
    "local",
    "master_timeout",
    "cluster_manager_timeout",
)
_UNITS = ("b", "kb", "mb", "gb", "tb", "pb")
_KIB = 1_024
#: The wait for replicas to count their newest writes. It is short, so that outages stay visible.
_REFRESH_S = 2.0


class _Size(int):
    """A number of bytes, which is shown with a unit."""

    __slots__ = ()


type Row = Sequence[str | int | None]


@dataclass(frozen=True, slots=True)
class _Table:
    columns: str
    rows: Callable[[Call], Awaitable[list[Row]]]
    takes_indexes: bool = False


def add_routes(router: Router) -> None:
    """Add this module's routes."""
    router.add("GET", "/_cat", _list)
    for name, table in _TABLES.items():
        paths = f"/_cat/{name} /_cat/{name}/*" if table.takes_indexes else f"/_cat/{name}"
        router.add("GET", paths, partial(_show, table), *_PARAMETERS, "expand_wildcards")


async def _list(_call: Call) -> str:
    return "".join(f"/_cat/{name}\n" for name in _TABLES)


async def _health(call: Call) -> list[Row]:
    health, now_s = await cluster.read_health(call), call.services.now_ms() // 1_000
    names = """cluster_name status number_of_nodes number_of_data_nodes active_shards
        active_primary_shards relocating_shards initializing_shards unassigned_shards"""
    time, share = datetime.fromtimestamp(now_s, UTC), health["active_shards_percent_as_number"]
    return [(now_s, f"{time:%H:%M:%S}", *(health[name] for name in names.split()), f"{share:.1f}%")]


async def _nodes(call: Call) -> list[Row]:
    topology, rows = call.services.topology, []
    for node, status in (await health.ask_nodes(topology)).items():
        address = status.address or None
        host = address and address.rpartition(":")[0].strip("[]")
        mark = "*" if node == topology.leader(SYSTEM_GROUP) else "-"
        rows.append((node, host, address, "dm", mark, mark, topology.name_of(node)))
    return list(rows)


async def _master(call: Call) -> list[Row]:
    nodes = await _nodes(call)
    return [(node, host, host, name) for node, host, *_, mark, name in nodes if mark == "*"]


async def _read_shards(call: Call) -> list[health.Shard]:
    indexes, topology = await call.indexes(call.name), call.services.topology
    columns = call.parameters.get("h", "docs") + call.parameters.get("s", "")
    if "docs" in columns or "store" in columns:
        await refresh_replicas(call.services, indexes, _REFRESH_S)
    return health.shards_of(topology, indexes, await health.ask_nodes(topology))


async def _indices(call: Call) -> list[Row]:
    shards, rows = await _read_shards(call), []
    for index in dict.fromkeys(shard.index for shard in shards):
        own = [shard for shard in shards if shard.index is index]
        first = [shard.started[0] for shard in own if shard.started]
        copies = max(len(call.services.topology.wanted(group)) for group in index.groups)
        counts = (
            sum(replica.documents for replica in first),
            sum(replica.deleted for replica in first),
        )
        stored = sum(replica.size_bytes for shard in own for replica in shard.replicas)
        sizes = _Size(stored), _Size(sum(replica.size_bytes for replica in first))
        names = health.worst(own), "open", index.name, index.oid
        rows.append((*names, len(own), copies - 1, *counts, *sizes))
    return list(rows)


async def _shards(call: Call) -> list[Row]:
    rows: list[Row] = []
    for shard in await _read_shards(call):
        for at, replica in enumerate(shard.replicas):
            sizes = (
                (replica.documents, _Size(replica.size_bytes))
                if replica.state == "STARTED"
                else (None, None)
            )
            node = call.services.topology.name_of(replica.node)
            rows.append(
                (shard.index.name, shard.number, "r" if at else "p", replica.state, *sizes, node)
            )
    return rows


async def _aliases(call: Call) -> list[Row]:
    rows: list[Row] = []
    for index in await call.indexes(default_states="all"):
        for name in values.select(call.names(), index.definition.aliases):
            own = index.definition.aliases[name]
            routings = (own.get(option, "-") for option in ("index_routing", "search_routing"))
            is_writer = str(own.get("is_write_index", "-")).lower()
            rows.append((name, index.name, "*" if "filter" in own else "-", *routings, is_writer))
    return rows


_TABLES = {
    "aliases": _Table(
        "alias index filter routing.index routing.search is_write_index",
        _aliases,
        takes_indexes=True,
    ),
    "health": _Table(
        "epoch timestamp cluster status node.total node.data shards pri relo init unassign "
        "active_shards_percent",
        _health,
    ),
    "nodes": _Table("id ip http_address node.role master cluster_manager name", _nodes),
    "master": _Table("id host ip node", _master),
    "cluster_manager": _Table("id host ip node", _master),
    "indices": _Table(
        "health status index uuid pri rep docs.count docs.deleted store.size pri.store.size",
        _indices,
        takes_indexes=True,
    ),
    "shards": _Table("index shard prirep state docs store node", _shards, takes_indexes=True),
}


def _text(value: str | int | None, unit: str | None) -> str | None:
    if not isinstance(value, _Size):
        return None if value is None else str(value)
    if unit:
        return str(value // _KIB ** _UNITS.index(unit))
    power = min(max(value.bit_length() - 1, 0) // 10, len(_UNITS) - 1)
    return f"{value / _KIB**power:.1f}".removesuffix(".0") + _UNITS[power]


def _position(columns: Sequence[str], name: str) -> int:
    if name not in columns:
        raise illegal(f"unknown column [{values.shown(name)}]; there are [{', '.join(columns)}]")
    return columns.index(name)


async def _show(table: _Table, call: Call) -> object:
    columns, given = table.columns.split(), call.parameters
    chosen = given["h"].split(",") if "h" in given else columns
    positions = [_position(columns, name) for name in chosen]
    unit = values.choice(given["bytes"], "bytes", _UNITS) if "bytes" in given else None
    is_json = (
        values.choice(given.get("format", "text"), "format", ("text", "txt", "json")) == "json"
    )
    rows = await table.rows(call)
    for key in reversed(given["s"].split(",") if "s" in given else []):
        name, _, order = key.partition(":")
        at = _position(columns, name)
        is_descending = values.choice(order or "asc", "s", ("asc", "desc")) == "desc"
        rows.sort(key=lambda row, at=at: (row[at] is not None, row[at]), reverse=is_descending)  # type: ignore[misc]
    texts = [[_text(row[at], unit) for at in positions] for row in rows]
    if is_json:
        return [dict(zip(chosen, row, strict=True)) for row in texts]
    cells = [chosen] * call.flag("v") + [[cell or "" for cell in row] for row in texts]
    widths = [max(map(len, column)) for column in zip(*cells, strict=True)]
    return "".join(
        " ".join(map(str.ljust, row, widths, strict=True)).rstrip() + "\n" for row in cells
    )

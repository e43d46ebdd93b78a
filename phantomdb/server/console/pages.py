"""The console's pages, and the facts that each one loads for its template."""

from collections import Counter
from collections.abc import Awaitable, Callable, Iterator
from dataclasses import dataclass
from datetime import datetime
from functools import partial
from typing import Any

import trio

from phantomdb.base.groups import ROWS_GROUP
from phantomdb.base.sql_templates import render_text
from phantomdb.control.cluster.availability.roster import AWAY
from phantomdb.control.cluster.trends import SPANS
from phantomdb.server.admin.engine_metrics import LEVELS
from phantomdb.server.console import (
    charts,
    history,
    queries,
    rendering,
    shard_map,
    statements,
    surfaces,
)
from phantomdb.server.console.figures import FIGURES
from phantomdb.server.console.problems import Advisor, Problem, worst_first
from phantomdb.server.console.sources import (
    FIRST_DATABASE,
    Json,
    MissingFact,
    Sources,
    ThrottledFact,
    attempt,
    gather,
)

#: The admin routes whose problems every page shows.
_STATUS: dict[str, tuple[str, Callable[[Advisor, Any], Iterator[Problem]]]] = {
    "rebalance": ("/v1/rebalance", Advisor.of_rebalancing),
    "policies": ("/v1/scale/policies", Advisor.of_policies),
    "holds": ("/v1/holds", Advisor.of_holds),
    "regions": ("/v1/regions", Advisor.of_regions),
}
_RECENT_DECISIONS = 8
#: Finding them scans all sagas, and the overview refreshes often.
_STUCK_SAGAS = ThrottledFact(queries.stuck_sagas)


@dataclass(frozen=True, slots=True)
class Page:
    """A page. `load` returns its facts; those under the key `problems` join the cluster's."""

    title: str
    template: str
    load: Callable[[Sources, Advisor], Awaitable[Json]]
    refresh_s: int = 2
    #: The page that links to it, if the navigation does not.
    parent: str | None = None

    async def values(self, sources: Sources) -> Json:
        """Return all that the page's template needs."""
        cluster, advisor = sources.cluster, Advisor(sources.cluster)
        reads = {name: partial(sources.route, path) for name, (path, _) in _STATUS.items()}
        status = await gather(reads) | await self.load(sources, advisor)

        def problems() -> Iterator[Problem]:
            yield from advisor.of_cluster()
            for name, (_, find) in _STATUS.items():
                yield from find(advisor, status[name]) if status[name] else ()
            yield from advisor.of_subscriptions(sources.visit.subscriptions)
            yield from advisor.of_slots(sources.visit.slots)
            yield from advisor.of_cache(sources.visit.cache_stats)
            yield from status.get("problems", ())

        return status | {
            "title": status.get("title", self.title),
            "refresh_s": self.refresh_s,
            "pages": {name: page.title for name, page in PAGES.items() if not page.parent},
            "page": self.parent or sources.visit.page,
            "now": sources.node.now(),
            "role": sources.role,
            "cluster": cluster,
            "own": cluster["answered_by"],
            "rows_max": queries.ROWS_MAX,
            "problems": worst_first(problems()),
        }


def _shares(sources: Sources) -> Json:
    """Return how many shard groups each node has a copy of, and leads."""
    shards = [group for group in sources.groups() if group.id > ROWS_GROUP]
    return {
        "shard_groups": shards,
        "copies": Counter(node for shard in shards for node in shard.holders),
        "leads": Counter(shard.leader for shard in shards),
    }


async def _overview(sources: Sources, advisor: Advisor) -> Json:
    reads = {
        "decisions": partial(sources.route, "/v1/decisions", f"limit={_RECENT_DECISIONS}"),
        "activity": partial(sources.route, "/v1/sessions"),
    }
    found = await gather(reads)
    problems = [*advisor.of_activity(found["activity"]["sessions"] if found["activity"] else [])]
    problems += advisor.of_backups(sources.visit.backup_ages_s)
    for database, sagas in (await _STUCK_SAGAS.attempt(sources) or {}).items():
        problems += advisor.of_sagas(sagas, database)
    return _shares(sources) | {
        "decisions": found["decisions"],
        "problems": problems,
        "charts": charts.overview(sources.visit.samples),
        "stats": sources.visit.stats,
        "job": sources.visit.job,
    }


async def _nodes(sources: Sources, _: Advisor) -> Json:
    return _shares(sources)


async def _trends(sources: Sources) -> Json:
    """Return the page's charts for the chosen span, of all nodes or of the chosen one."""
    span = next(name for name in (sources.parameters.get("span", ""), "day") if name in SPANS)
    found = await attempt(partial(sources.route, "/v1/trends", f"span={span}"))
    blocks = [] if isinstance(found, MissingFact) else found["blocks"]
    names = sorted({block["node"] for block in blocks})
    chosen = next((name for name in names if name == sources.parameters.get("node")), "")
    blocks = [block for block in blocks if chosen in ("", block["node"])]

    now_s, drawn = sources.node.now().timestamp(), []
    for name, figure in FIGURES[sources.visit.page].items() if blocks else ():
        drawn.append(history.chart(name, figure, blocks, SPANS[span], now_s))
        await trio.lowlevel.checkpoint()  # This process also serves Redis and search.
    return {"trends": found and drawn, "span": span, "spans": SPANS, "names": names, "node": chosen}


async def _history(sources: Sources, _: Advisor) -> Json:
    trends = await _trends(sources)
    since_s = sources.node.now().timestamp() - SPANS[trends["span"]].kept_s
    found = await attempt(partial(sources.route, "/v1/decisions", f"limit={queries.ROWS_MAX}"))
    if not isinstance(found, MissingFact):
        found = [
            decision
            for decision in found
            if datetime.fromisoformat(decision["time"]).timestamp() >= since_s
        ]
    return trends | {"decisions": found}


async def _storage(sources: Sources, _: Advisor) -> Json:
    stats = sources.visit.stats
    levels = [
        {"level": level, "files": files, "size_bytes": stats[f"level_bytes_{level}"]}
        for level in range(LEVELS)
        if (files := stats.get(f"level_files_{level}"))
    ]
    return await _trends(sources) | {"stats": stats, "levels": levels}


async def _replication(sources: Sources, _: Advisor) -> Json:
    def urgency(group: Json) -> tuple[bool, int]:
        return group["leader"] is None, max(
            (replica["lag"] for replica in group["replicas"]), default=0
        )

    groups = sorted(sources.cluster["groups"], key=urgency, reverse=True)
    return await _trends(sources) | {
        "groups": groups,
        "subscriptions": sources.visit.subscriptions,
        "slots": sources.visit.slots,
    }


async def _shards(sources: Sources, _: Advisor) -> Json:
    placed = await attempt(sources.placed_tables)
    tables = {
        table.name
        if table.database == FIRST_DATABASE
        else f"{table.name} ({table.database})": table.groups
        for table in ([] if isinstance(placed, MissingFact) else placed)
        if table.column
    }
    is_up = {member["name"]: member["state"] not in AWAY for member in sources.cluster["members"]}
    job, parts = sources.visit.job, shard_map.paged(sources.groups(), len(is_up))
    moves = job["moves"] if job and job["state"] == "running" else []
    numbers = {str(at): at for at in range(1, len(parts) + 1)}
    part = numbers.get(sources.parameters.get("part", ""), 1)
    blocks = [shard_map.block(groups, is_up, moves, tables) for groups in parts[part - 1]]
    return _shares(sources) | {"blocks": blocks, "job": job, "part": part, "parts": len(parts)}


async def _in_database(
    sources: Sources, read: Callable[[Sources, str], Awaitable[Any]]
) -> tuple[Json, Any]:
    """Return the choice of databases, and a fact of the chosen one."""
    names = await attempt(partial(queries.databases, sources))
    if isinstance(names, MissingFact) or not names:
        return {"databases": [], "database": FIRST_DATABASE}, names
    wanted = (sources.parameters.get("database", ""), FIRST_DATABASE, names[0])
    chosen = next(name for name in wanted if name in names)
    return {"databases": names, "database": chosen}, await attempt(partial(read, sources, chosen))


async def _tables(sources: Sources, _: Advisor) -> Json:
    choice, tables = await _in_database(sources, queries.tables)
    known = await attempt(sources.placed_tables) if isinstance(tables, MissingFact) else []
    return choice | {"tables": tables, "known": known}


async def _table(sources: Sources, _: Advisor) -> Json:
    choice, table = await _in_database(sources, queries.table)
    title = f"{table['schema']}.{table['name']}" if table else "Table"
    return choice | {"table": table, "title": title}


async def _statements(sources: Sources, _: Advisor) -> Json:
    order = next(
        name for name in (sources.parameters.get("order"), "total") if name in statements.ORDERS
    )
    found = await attempt(partial(statements.top_statements, sources, str(order)))
    return {"statements": found, "order": order, "orders": statements.ORDERS}


async def _statement(sources: Sources, _: Advisor) -> Json:
    found = await attempt(
        partial(statements.find_statement, sources, sources.parameters.get("id", ""))
    )
    plan = (
        await attempt(partial(statements.plan, sources, found)) if isinstance(found, dict) else []
    )
    return {"statement": found, "plan": plan}


async def _sessions(sources: Sources, advisor: Advisor) -> Json:
    activity = partial(sources.route, "/v1/sessions")
    found = await gather({"activity": activity, "locks": partial(queries.locks, sources)})
    sessions = found["activity"] and found["activity"]["sessions"]
    return found | {
        "sessions": sessions,
        "may_cancel": sources.visit.may_cancel,
        "problems": advisor.of_activity(sessions or []),
    }


async def _balancing(sources: Sources, _: Advisor) -> Json:
    reads = {
        "plan": partial(sources.route, "/v1/scale/plan"),
        "decisions": partial(sources.route, "/v1/decisions"),
    }
    return await gather(reads) | {"job": sources.visit.job, "groups": sources.cluster["groups"]}


async def _sagas(sources: Sources, advisor: Advisor) -> Json:
    choice, sagas = await _in_database(sources, queries.sagas)
    grant = render_text(
        t"GRANT USAGE ON SCHEMA phantom_saga TO {sources.role:i}; "
        t"GRANT SELECT ON phantom_saga.saga TO {sources.role:i}"
    )
    return choice | {
        "sagas": sagas,
        "grant": advisor.psql(grant, choice["database"]),
        "problems": advisor.of_sagas(sagas.open if sagas else [], choice["database"]),
    }


async def _search(sources: Sources, advisor: Advisor) -> Json:
    reads = {"indexes": surfaces.indexes, "cache": surfaces.cache}
    found = await gather({name: partial(read, sources) for name, read in reads.items()})
    problems = advisor.of_indexes(found["indexes"] or [])
    return found | {"counts": sources.visit.cache_stats, "problems": problems}


async def _backups(sources: Sources, advisor: Advisor) -> Json:
    return {
        "ages_s": sources.visit.backup_ages_s,
        "problems": advisor.of_backups(sources.visit.backup_ages_s),
    }


#: By their paths below `/ui`. Pages that scan tables refresh less often.
PAGES = {
    "": Page("Overview", "overview", _overview),
    "history": Page("History", "history", _history, refresh_s=10),
    "nodes": Page("Nodes", "nodes", _nodes),
    "storage": Page("Storage", "storage", _storage, refresh_s=10),
    "replication": Page("Replication", "replication", _replication, refresh_s=10),
    "shards": Page("Shards", "shards", _shards),
    "tables": Page("Tables", "tables", _tables, refresh_s=10),
    "table": Page("Table", "table", _table, refresh_s=10, parent="tables"),
    "statements": Page("Statements", "statements", _statements, refresh_s=10),
    "statement": Page("Statement", "statement", _statement, refresh_s=10, parent="statements"),
    "sessions": Page("Sessions and locks", "sessions", _sessions),
    "balancing": Page("Balancing and scaling", "balancing", _balancing),
    "sagas": Page("Sagas", "sagas", _sagas, refresh_s=10),
    "search": Page("Search and cache", "search", _search, refresh_s=10),
    "backups": Page("Backups and regions", "backups", _backups),
}


async def render(sources: Sources) -> bytes:
    """Return the page that was requested."""
    page = PAGES[sources.visit.page]
    return rendering.render(page.template, await page.values(sources))

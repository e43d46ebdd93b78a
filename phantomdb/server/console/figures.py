"""The figures that each node measures for the history, and their charts by page."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass

import trio

from phantomdb.base.periodic import every
from phantomdb.control.cluster.trends import Trends
from phantomdb.core import Node
from phantomdb.core.distributions import Distributions
from phantomdb.server.admin.health import ClusterHealth, Health
from phantomdb.server.console import samples
from phantomdb.server.console.formats import duration, number, percent, size

INTERVAL_S = 10.0


@dataclass(frozen=True, slots=True)
class Figure:
    """A chart's title, the text of its values, and the least value at its top."""

    title: str
    text: Callable[[float | None], str]
    least_top: float = 1


#: By page, and by the names under which they are stored.
FIGURES = {
    "history": {
        "statements_per_s": Figure("Statements per second", number),
        "p99_s": Figure("Latency, p99", duration, 0.001),
        "errors_per_s": Figure("Errors per second", number),
        "cpu_percent": Figure("Processor", percent, 100),
        "connections": Figure("Connections", number),
        "sql_memory_bytes": Figure("SQL memory", size, 1 << 20),
    },
    "storage": {
        "disk_percent": Figure("Disk in use", percent, 100),
        "stored_bytes": Figure("Stored", size, 1 << 20),
        "sync_p99_s": Figure("Log sync, p99", duration, 0.001),
        "compaction_debt_bytes": Figure("Compaction debt", size, 1 << 20),
        "throttled_percent": Figure("Time with throttled writes", percent, 100),
        "cache_misses_per_s": Figure("Blocks read from disk per second", number),
    },
    "replication": {
        "lag_s": Figure("Lag", duration),
        "elections": Figure(f"Elections begun in {INTERVAL_S:g} s", number),
        "groups_led": Figure("Groups led", number),
        "groups_unled": Figure("Groups without a leader", number),
        "members_unwell": Figure("Members seen as unwell", number),
        "log_bytes": Figure("Log kept", size, 1 << 20),
    },
}


@dataclass(frozen=True, slots=True)
class _Counters:
    at_s: float
    stats: Mapping[str, int]
    distributions: Distributions


async def record(node: Node, health: Health, trends: Trends) -> None:
    """Measure the figures until cancelled."""
    before = _Counters(trio.current_time(), node.stats(), node.distributions())

    def measure() -> None:
        nonlocal before
        after = _Counters(trio.current_time(), node.stats(), node.distributions())
        trends.add(_of_counters(before, after) | _of_cluster(health.cluster()))
        before = after

    await every("measure the console's figures", INTERVAL_S, measure, sleeps_first=True)


def _of_counters(before: _Counters, after: _Counters) -> dict[str, float | None]:
    seconds, stats = after.at_s - before.at_s, after.stats
    growth = {name: count - before.stats.get(name, 0) for name, count in stats.items()}
    sample = samples.sample_between(before.distributions, after.distributions, after.at_s, seconds)
    syncs = samples.histogram_growth(before.distributions.syncs, after.distributions.syncs)
    return {
        "statements_per_s": sample.statements_per_s,
        "p99_s": sample.p99_s,
        "errors_per_s": sample.errors_per_s,
        "sql_memory_bytes": stats["sql_memory_bytes"],
        "stored_bytes": stats["table_bytes"] + stats["memtable_bytes"],
        "sync_p99_s": samples.quantile(syncs, 0.99),
        "compaction_debt_bytes": stats["compaction_debt_bytes"],
        "throttled_percent": min(100, 100 * growth["throttled_ms"] / 1_000 / seconds),
        "cache_misses_per_s": growth["cache_misses"] / seconds,
        "elections": sum(
            count for name, count in growth.items() if name.startswith("elections_by_")
        ),
        "log_bytes": stats["log_bytes"],
    }


def _of_cluster(cluster: ClusterHealth) -> dict[str, float | None]:
    own = next((member for member in cluster.members if member.name == cluster.answered_by), None)
    if own is None:  # The node has been removed.
        return {}
    return {
        "cpu_percent": own.usage.cpu if own.usage else None,
        "disk_percent": own.usage.disk if own.usage else None,
        "connections": own.usage.connections if own.usage else None,
        "lag_s": None if own.lag_ms is None else own.lag_ms / 1_000,
        "groups_led": sum(group.leader == own.name for group in cluster.groups),
        "groups_unled": sum(group.leader is None for group in cluster.groups),
        "members_unwell": sum(
            member.state not in ("running", "streaming") for member in cluster.members
        ),
    }

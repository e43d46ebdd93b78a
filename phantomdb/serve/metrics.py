"""Counters and sizes of the core as Prometheus text: the one file that sees prometheus-client."""

import math
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass

from prometheus_client.core import (
    CounterMetricFamily,
    GaugeMetricFamily,
    HistogramMetricFamily,
    Metric,
)
from prometheus_client.exposition import CONTENT_TYPE_LATEST, generate_latest

from phantomdb.core import GroupStatus
from phantomdb.core.distributions import Distributions
from phantomdb.core.profile import SERVER_VERSION
from phantomdb.serve.health import ClusterHealth

_GAUGES = {
    "table_bytes": "Bytes of all tables.",
    "memtable_bytes": "Bytes of the memtables, frozen ones included.",
    "frozen_memtables": "Memtables that wait for a flush.",
    "cache_bytes": "Bytes in the block cache.",
    "log_bytes": "Bytes of the log's segments.",
    "replayed_bytes": "Bytes of log that the last start applied to memtables.",
    "cut_bytes": "Bytes that the last start cut from the log's torn tail.",
    "disk_free_bytes": "Free bytes of the disk with the data directory, when last looked at.",
    "disk_total_bytes": "Size of that disk in bytes.",
    "disk_reserve_bytes": "Bytes of it that are kept for the node: under it, writes are refused.",
    "disk_pending_ms": "Milliseconds that the oldest write or sync is under way; 0 if none is.",
    "disk_short": "1 while less than the reserve is free, else 0.",
    "heartbeat_ms": "Milliseconds between two heartbeats to a peer, as --network says.",
    "support_ms": "Milliseconds that nodes count on each other, as --network says.",
    "sql_memory_bytes": "Bytes that statements hold: rows, batches, values, writes.",
    "sql_memory_limit_bytes": "Bytes that statements may hold (--sql-memory).",
    "connections": "Connections of clients and other nodes.",
    "links": "Links to other nodes that are up.",
    "requests": "Requests at groups led here that have not ended.",
    "sessions": "Sessions of clients.",
    "open_intents": "Entries of large transactions that are neither committed nor aborted.",
    "flows": "Statements given to leaders that have not ended.",
    "catalog_version": "Applied index of the newest catalog.",
}
_COUNTERS = {
    "cache_hits": "Block look-ups answered by the cache.",
    "cache_misses": "Block look-ups that read the disk.",
    "flushes": "Flushes done.",
    "compactions": "Compactions done.",
    "table_bytes_written": "Bytes written by flushes and compactions.",
    "stalls": "Writes that waited for work in the background.",
    "statement_repeats": "Statements begun again because a row had changed.",
    "sql_memory_refused": "Times that statements asked for more than was left.",
    "statements": "Statements run for sessions.",
    "slow_statements": "Statements that took as long as --slow-statement-ms says.",
    "barriers_by_lease": "Read barriers that a lease opened at once.",
    "barriers_by_round": "Read barriers that waited for a round or for a leader's word.",
    "support_withdrawn": "Times that this node has ceased to count on another.",
    "turns": "Turns of the reactor.",
    "slow_turns": "Turns that took 50 ms or more.",
    "elections_alone": "Elections held without the control plane, which did not come.",
}
#: By the name of each: what it is, and the core's count in milliseconds.
_SECONDS = {
    "uptime_seconds": ("Seconds since the core was opened.", "uptime_ms"),
    "clock_bound_seconds": ("How far clocks of other nodes may be ahead.", "clock_bound_ms"),
}
#: By the name of each: what it is, its label, and how the names of the core's counts begin.
_LABELLED = {
    "connections_ended": ("Connections that have ended, by reason.", "why", "ended_"),
    "elections": ("Elections that this node began to campaign in.", "cause", "elections_by_"),
    "transactions": ("Transactions of sessions that have ended.", "outcome", "transactions_by_"),
}
#: Errors that are shown before the first: an alert on growth misses a series that begins with 1.
_EXPECTED = ("25006", "28P01", "40001", "40003", "40P01", "53100", "53200", "57P03", "XX001")


@dataclass(frozen=True, slots=True)
class _Collected:
    metrics: Sequence[Metric]

    def collect(self) -> Sequence[Metric]:
        return self.metrics


def exposition(
    stats: Mapping[str, int],
    distributions: Distributions,
    groups: Sequence[GroupStatus],
    cluster: ClusterHealth,
) -> tuple[bytes, str]:
    """Return the text of `/metrics` and its content type."""
    metrics = [
        *_of_stats(stats),
        *_of_distributions(distributions),
        *_of_groups(groups),
        *_of_cluster(cluster),
    ]
    return generate_latest(_Collected(metrics)), CONTENT_TYPE_LATEST


def _of_stats(stats: Mapping[str, int]) -> Iterator[Metric]:
    for name, help_ in _GAUGES.items():
        yield GaugeMetricFamily(f"phantomdb_{name}", help_, value=stats[name])
    for name, help_ in _COUNTERS.items():
        yield CounterMetricFamily(f"phantomdb_{name}", help_, value=stats[name])
    for name, (help_, key) in _SECONDS.items():
        yield GaugeMetricFamily(f"phantomdb_{name}", help_, value=stats[key] / 1_000)
    help_ = "Seconds that turns of the reactor took."
    yield CounterMetricFamily("phantomdb_turn_seconds", help_, value=stats["turn_us"] / 1e6)
    help_ = "How far the wall clock is ahead of the time that the cluster goes by."
    ahead_s = (stats["wall_clock_ms"] - stats["clock_ms"]) / 1_000
    yield GaugeMetricFamily("phantomdb_clock_offset_seconds", help_, value=ahead_s)
    for name, (help_, label, prefix) in _LABELLED.items():
        keys = (key for key in stats if key.startswith(prefix))
        yield _by(name, help_, label, {key.removeprefix(prefix): stats[key] for key in keys})


def _of_distributions(distributions: Distributions) -> Iterator[Metric]:
    for name, help_, histogram in (
        ("statement_seconds", "How long statements took.", distributions.statements),
        ("log_sync_seconds", "How long the log took to be durable.", distributions.syncs),
    ):
        buckets = [(str(le).replace("inf", "+Inf"), n) for le, n in histogram.within.items()]
        yield HistogramMetricFamily(f"phantomdb_{name}", help_, buckets, histogram.sum_s)
    errors = dict.fromkeys(_EXPECTED, 0) | dict(distributions.errors)
    yield _by("errors", "Errors that clients were told.", "sqlstate", errors)


def _of_groups(groups: Sequence[GroupStatus]) -> Iterator[Metric]:
    for name, help_, values in (
        ("term", "Term of the group.", [it.term for it in groups]),
        ("commit", "Commit index of the group's replica here.", [it.commit for it in groups]),
        ("applied", "Applied index of the group's replica here.", [it.applied for it in groups]),
        ("leader", "1 if the group is led here.", [it.role == "leader" for it in groups]),
    ):
        family = GaugeMetricFamily(f"phantomdb_group_{name}", help_, labels=["group"])
        for group, value in zip(groups, values, strict=True):
            family.add_metric([str(group.id)], value)
        yield family


def _of_cluster(cluster: ClusterHealth) -> Iterator[Metric]:
    """Give this node's place in its cluster, also by the names that dashboards of Patroni have."""
    own = next(member for member in cluster.members if member.name == cluster.answered_by)
    leads, position = own.role == "leader", own.position or 0
    has_leader = any(member.role == "leader" for member in cluster.members)
    unled = sum(group.leader is None for group in cluster.groups)
    unwell = sum(member.state not in ("running", "streaming") for member in cluster.members)
    lag_s = None if own.lag_ms is None else own.lag_ms / 1_000
    for name, label, text in (
        ("build_info", "version", own.version),
        ("node_state", "state", own.state),
    ):
        family = GaugeMetricFamily(
            f"phantomdb_{name}", f"1, with the node's {label}.", labels=[label]
        )
        family.add_metric([text], 1)
        yield family
    for name, help_, value in (
        ("phantomdb_lag_bytes", "Bytes of entries that this node misses.", own.lag),
        ("phantomdb_lag_seconds", "How old what this node has may be.", lag_s),
        ("phantomdb_raft_unavailable_groups", "Groups of which no leader is known.", unled),
        ("phantomdb_members_unwell", "Members that are away or in trouble.", unwell),
        ("patroni_primary", "1 where the system group is led.", leads),
        ("patroni_replica", "1 on the others.", not leads),
        (
            "patroni_postgres_running",
            "1 while it serves.",
            own.state not in ("starting", "stopping"),
        ),
        ("patroni_postgres_streaming", "1 on a replica that is well.", own.state == "streaming"),
        ("patroni_postgres_server_version", "As server_version_num.", SERVER_VERSION),
        ("patroni_postgres_timeline", "The term of the system group.", own.timeline),
        ("patroni_xlog_location", "Bytes applied by the primary.", position * leads),
        ("patroni_xlog_replayed_location", "Bytes applied by a replica.", position * (not leads)),
        ("patroni_cluster_unlocked", "1 while no primary is known.", not has_leader),
        ("patroni_is_paused", "1 during maintenance.", cluster.pause),
    ):
        family = GaugeMetricFamily(name, help_, labels=["scope", "name"])
        family.add_metric([cluster.scope, own.name], math.nan if value is None else value)
        yield family


def _by(name: str, help_: str, label: str, counts: Mapping[str, int]) -> CounterMetricFamily:
    family = CounterMetricFamily(f"phantomdb_{name}", help_, labels=[label])
    for key, count in counts.items():
        family.add_metric([key], count)
    return family

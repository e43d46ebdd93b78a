"""Exports the core's counters as Prometheus text."""

import math
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass

from prometheus_client.core import (
    CounterMetricFamily,
    GaugeMetricFamily,
    HistogramMetricFamily,
    Metric,
)
from prometheus_client.exposition import choose_encoder

from phantomdb.base.metric_labels import PUBLIC_LABELS
from phantomdb.control.cluster.usage import Usage
from phantomdb.core import GroupStatus
from phantomdb.core.distributions import Distributions, Histogram
from phantomdb.core.profile import SERVER_VERSION
from phantomdb.server.admin.engine_metrics import of_engine
from phantomdb.server.admin.health import ClusterHealth
from phantomdb.server.admin.reported import Reported
from phantomdb.server.admin.search_metrics import COUNTERS, HISTOGRAMS, SearchMetrics

#: Each name is a new series, so only a few old prepared transactions are named.
_NAMED_PREPARED_MAX = 10
_NAMED_PREPARED_FROM_S = 5
_OPENMETRICS = "application/openmetrics-text"
_GAUGES = {
    "table_bytes": "Bytes in table files.",
    "memtable_bytes": "Bytes in memtables, including frozen ones.",
    "frozen_memtables": "Memtables waiting for a flush. Writes stall at 3.",
    "cache_bytes": "Bytes in the block cache.",
    "log_bytes": "Bytes in log segments. Usually tens of MiB; grows while a member is down.",
    "replayed_bytes": "Bytes of log replayed at the last start.",
    "cut_bytes": "Bytes of torn, never acknowledged log tail truncated at the last start.",
    "disk_free_bytes": "Free bytes on the data directory's disk.",
    "disk_total_bytes": "Size of the data directory's disk in bytes.",
    "disk_reserve_bytes": "Free bytes below which the node counts its disk as full.",
    "disk_pending_ms": "Age of the oldest unfinished write or sync in milliseconds; 0 if none.",
    "disk_short": "1 while free space is below the reserve, else 0.",
    "heartbeat_ms": "Heartbeat interval in milliseconds, from --network.",
    "support_ms": "Duration of a lease promise between nodes in milliseconds, from --network.",
    "sql_memory_bytes": "Bytes held by running statements.",
    "sql_memory_limit_bytes": "Bytes that statements may hold (--sql-memory).",
    "spill_bytes": "Bytes in the temporary files of running statements.",
    "heavy_statements_admitted": "Unfinished statements that need much memory, and may run.",
    "heavy_statements_queued": "Statements that need much memory, and wait for admission.",
    "bulk_unsynced_bytes": "Bytes written to spill, table and index files, and not yet synced.",
    "connections": "Open connections of clients and peers.",
    "links": "Links to peers that are up.",
    "requests": "Unfinished requests in the groups that this node leads.",
    "sessions": "Open client sessions.",
    "session_threads": "Threads that serve client sessions (--session-threads).",
    "open_intents": "Entries of large open transactions. They delay garbage collection.",
    "prepared_parts": "Parts of commits across shards that are prepared and not yet resolved.",
    "commit_outcomes": "Outcomes of commits across shards, kept until all shards know them.",
    "fragments_running": "Fragments of other nodes' queries that are running on this node.",
    "flows": "Unfinished statements that this node has sent to leaders.",
    "catalog_version": "Log index of the newest catalog change applied on this node.",
}
_COUNTERS = {
    "cache_hits": "Block lookups served from the cache.",
    "cache_misses": "Block lookups that read the disk.",
    "keys_read": "Keys that lookups and scans visited, deleted ones included.",
    "flushes": "Completed memtable flushes.",
    "compactions": "Completed compactions.",
    "table_bytes_written": "Bytes written by flushes, compactions and ingestion.",
    "ingested_bytes": "Bytes of tables that bulk writes and snapshots have added without a flush.",
    "stalls": "Writes that waited for a flush or compaction.",
    "statement_repeats": "Statements restarted because a row had changed.",
    "descriptors_visited": "Catalog objects that were listed, searched for or loaded.",
    "query_plans": "Distributed plans that the planner made. A repeated statement needs none.",
    "fragment_retries": "Fragments that a node lost or refused, and that were due to run again.",
    "commit_recoveries": "Commits across shards that this node took over from their coordinator.",
    "leader_requests": "Requests that statements sent to group leaders, apart from commits.",
    "peer_requests": "Messages of statements and commits to other nodes, in a cluster with shards.",
    "remote_shard_reads": "Requests for rows of shards that this node had no usable replica of.",
    "shard_deadlocks": "Deadlocks across shards that were broken at a leader on this node.",
    "sql_memory_refused": "Allocations refused with 53200 because --sql-memory was used up.",
    "spill_bytes_written": "Bytes that statements wrote to temporary files for lack of memory.",
    "heavy_statement_waits": "Statements that had to wait for admission.",
    "bulk_pauses": "Pauses in writing spill, table and index files, because the log was slow.",
    "statements": "Statements run for this node's sessions.",
    "contained_panics": "Bugs that failed one request with XX000. Each is logged.",
    "slow_statements": "Statements that took at least --slow-statement-ms.",
    "barriers_by_lease": "Read barriers passed at once under a lease.",
    "session_thread_reads": "Reads that a session thread answered without the leader.",
    "worker_queries": "Queries of one group, not by key, that ran on a worker.",
    "short_queries": "Queries of one group, not by key, that needed no worker.",
    "kept_plan_queries": "Short queries that ran by the plan of an earlier execution.",
    "barriers_by_round": "Read barriers that waited for a read-index round or for the leader.",
    "support_withdrawn": "Lease promises withdrawn because a peer did not renew them in time.",
    "turns": "Iterations of the reactor's event loop.",
    "slow_turns": "Reactor iterations that took 50 ms or more. Each is logged with its cause.",
    "elections_alone": "Campaigns that the core began because the control plane was unresponsive.",
}
#: Metric name to its help text and the core's counter, which is in milliseconds.
_SECONDS = {
    "uptime_seconds": ("Seconds since the node opened its data directory.", "uptime_ms"),
    "hold_age_seconds": ("Age of the oldest retention hold; 0 if there is none.", "hold_age_ms"),
    "clock_bound_seconds": ("Upper bound on how far peers' clocks are ahead.", "clock_bound_ms"),
}
#: Metric name to its help text, its label, and the prefix of the core's counters.
_LABELLED = {
    "connections_ended": (
        (
            "Closed connections, by reason: client_left, session_ended, refused, drained, "
            "grace_over, took_too_long, lost, malformed, unfinished, answered, bad_frame, "
            "replaced, hung_up, unwanted, other_stream, no_core, or bad_tls (TLS was missing, or "
            "one side rejected a certificate)."
        ),
        "why",
        "ended_",
    ),
    "elections": (
        (
            "Campaigns begun by this node, by cause: silence (election timeout), "
            "support_withdrawn (its promise to the leader expired), handover (it was the transfer "
            "target), farewell (the leader stepped down), or alone (any of these while the "
            "control plane was unresponsive)."
        ),
        "cause",
        "elections_by_",
    ),
    "commits": (
        "Commits of this node's sessions that wrote, by path: one_group or several_groups.",
        "path",
        "commits_by_",
    ),
    "transactions": (
        "Finished transactions, by commit or rollback. An autocommit statement counts as one.",
        "outcome",
        "transactions_by_",
    ),
}
#: The metrics of the Redis listener, which are 0 on a node without one.
_RESP_GAUGES = {
    "resp_clients": "Open connections of Redis clients.",
    "resp_blocked_clients": "Redis clients that wait in a blocking pop.",
    "resp_full": "1 while writes get OOM because maxmemory is exceeded, else 0.",
}
_RESP_COUNTERS = {
    "resp_commands": "Redis commands received.",
    "resp_shortcut_commands": "Redis commands that the core answered without Python.",
    "resp_errors": "Error replies to Redis commands that Python served.",
    "resp_unknown_outcomes": "Redis commands that Python answered with UNKNOWN.",
    "resp_protocol_errors": "Redis connections closed for a broken frame.",
    "resp_slow_clients": "Redis connections closed for not reading their replies or messages.",
    "resp_hits": "Reads of a key that found it.",
    "resp_misses": "Reads of a key that did not find it.",
    "resp_expired": "Expired keys that this node's sweeper deleted.",
    "resp_evicted": "Keys that this node evicted for maxmemory.",
    "resp_dropped_fills": "Writes of keys that follow a table, dropped as possibly stale.",
    "resp_published": "PUBLISH commands received.",
    "resp_scripts": "Runs of Lua scripts, retries included.",
    "resp_script_exchanges": "Round trips to Lua processes while scripts ran.",
}
#: The metrics of the serving process, which are 0 on a node that needs none.
_SERVING_GAUGES = {
    "serving_up": "1 while the process that serves Redis, search and the console is ready, else 0.",
}
_SERVING_COUNTERS = {
    "serving_restarts": "Serving processes that ended, or were killed as stuck. Each is logged.",
    "serving_interrupts": "Redis and search requests failed for computing 300 ms without a pause.",
}
#: Errors exported as 0 from the start: an alert on growth misses a series that begins at 1.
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
    search: SearchMetrics | None = None,
    *,
    accept: str = "",
    reported: Reported | None = None,
    success_ages_s: Mapping[str, float] | None = None,
    certificate_left_s: float = math.inf,
    shows_names: bool = False,
) -> tuple[bytes, str]:
    """Return the text of `/metrics` and its content type, as the header `accept` asks.

    Unless it `shows_names`, the series that name users' objects are left out.
    """
    metrics = [
        *_of_stats(stats),
        *of_engine(stats),
        *_of_distributions(distributions),
        *_of_search(search or SearchMetrics()),
        *_of_groups(groups),
        *_of_cluster(cluster),
        _of_links(cluster),
        _of_tasks(success_ages_s or {}),
        *_of_scaling(cluster, stats.get("paused_policies", 0)),
        *(_of_reported(reported) if reported else ()),
        *(_of_subscriptions(reported) if reported else ()),
        *(_of_slots(reported) if reported else ()),
        *(_of_prepared(reported.prepared_ages_s) if reported else ()),
    ]
    if math.isfinite(certificate_left_s):
        help_ = "Seconds until the node's certificate expires; absent without one."
        name = "phantomdb_certificate_left_seconds"
        metrics.append(GaugeMetricFamily(name, help_, value=certificate_left_s))
    withheld = 0 if shows_names else sum(map(_withhold_names, metrics))
    help_ = "Series left out of this scrape, because their names need a login in phantom_monitor."
    metrics.append(GaugeMetricFamily("phantomdb_withheld_series", help_, value=withheld))
    wanted = f"{_OPENMETRICS};version=1.0.0" if _prefers_openmetrics(accept) else "text/plain"
    encode, content_type = choose_encoder(wanted)
    return encode(_Collected(metrics)), content_type


def _withhold_names(metric: Metric) -> int:
    """Remove the samples that have a private label, and return their number."""
    count = len(metric.samples)
    metric.samples = [sample for sample in metric.samples if sample.labels.keys() <= PUBLIC_LABELS]
    return count - len(metric.samples)


def _prefers_openmetrics(accept: str) -> bool:
    """Read an Accept header. The library would ignore its weights, and echo its parameters."""
    weights: dict[str, float] = {}
    for offer in accept.lower().split(","):
        kind, weight = offer.partition(";")[0].strip(), re.search(r";\s*q=([01](\.\d+)?)", offer)
        weights[kind] = max(weights.get(kind, 0), float(weight[1]) if weight else 1)
    return 0 < weights.get(_OPENMETRICS, 0) >= weights.get("text/plain", 0)


def _of_stats(stats: Mapping[str, int]) -> Iterator[Metric]:
    for name, help_ in _GAUGES.items():
        yield GaugeMetricFamily(f"phantomdb_{name}", help_, value=stats[name])
    for name, help_ in _COUNTERS.items():
        yield CounterMetricFamily(f"phantomdb_{name}", help_, value=stats[name])
    for name, help_ in (_RESP_GAUGES | _SERVING_GAUGES).items():
        yield GaugeMetricFamily(f"phantomdb_{name}", help_, value=stats.get(name, 0))
    for name, help_ in (_RESP_COUNTERS | _SERVING_COUNTERS).items():
        yield CounterMetricFamily(f"phantomdb_{name}", help_, value=stats.get(name, 0))
    for name, (help_, key) in _SECONDS.items():
        yield GaugeMetricFamily(f"phantomdb_{name}", help_, value=stats[key] / 1_000)
    help_ = "Seconds spent in iterations of the reactor's event loop."
    yield CounterMetricFamily("phantomdb_turn_seconds", help_, value=stats["turn_us"] / 1e6)
    help_ = "Wall clock minus cluster time. Positive on all nodes for a while after a full outage."
    ahead_s = (stats["wall_clock_ms"] - stats["clock_ms"]) / 1_000
    yield GaugeMetricFamily("phantomdb_clock_offset_seconds", help_, value=ahead_s)
    for name, (help_, label, prefix) in _LABELLED.items():
        keys = (key for key in stats if key.startswith(prefix))
        yield _by(name, help_, label, {key.removeprefix(prefix): stats[key] for key in keys})


def _of_distributions(distributions: Distributions) -> Iterator[Metric]:
    for name, help_, histogram in (
        ("statement_seconds", "Time from request to last response byte.", distributions.statements),
        ("log_sync_seconds", "Time for a log write to become durable.", distributions.syncs),
    ):
        yield _histogram(name, help_, histogram)
    errors = dict.fromkeys(_EXPECTED, 0) | dict(distributions.errors)
    yield _by("errors", "Errors sent to clients.", "sqlstate", errors)


def _of_search(search: SearchMetrics) -> Iterator[Metric]:
    for name, help_ in COUNTERS.items():
        yield CounterMetricFamily(f"phantomdb_search_{name}", help_, value=search.counts[name])
    for name, help_ in HISTOGRAMS.items():
        yield _histogram(f"search_{name}", help_, search.timings[name].histogram())


def _histogram(name: str, help_: str, histogram: Histogram) -> Metric:
    buckets = [(str(le).replace("inf", "+Inf"), n) for le, n in histogram.within.items()]
    return HistogramMetricFamily(f"phantomdb_{name}", help_, buckets, histogram.sum_s)


def _of_groups(groups: Sequence[GroupStatus]) -> Iterator[Metric]:
    for name, help_, values in (
        ("term", "The group's Raft term.", [group.term for group in groups]),
        ("commit", "Commit index of this node's replica.", [group.commit for group in groups]),
        ("applied", "Applied index of this node's replica.", [group.applied for group in groups]),
        ("leader", "1 if this node leads the group.", [group.role == "leader" for group in groups]),
    ):
        family = GaugeMetricFamily(f"phantomdb_group_{name}", help_, labels=["group"])
        for group, value in zip(groups, values, strict=True):
            family.add_metric([str(group.id)], value)
        yield family


def _of_cluster(cluster: ClusterHealth) -> Iterator[Metric]:
    """Yield this node's role and lag, also under the names that Patroni's dashboards use."""
    own = next(member for member in cluster.members if member.name == cluster.answered_by)
    leads, position = own.role == "leader", own.position or 0
    has_leader = any(member.role == "leader" for member in cluster.members)
    unled = sum(group.leader is None for group in cluster.groups)
    unwell = sum(member.state not in ("running", "streaming") for member in cluster.members)
    lag_s = None if own.lag_ms is None else own.lag_ms / 1_000

    # Texts are exported as labels.
    for name, label, text in (
        ("build_info", "version", own.version),
        ("node_state", "state", own.state),
    ):
        family = GaugeMetricFamily(
            f"phantomdb_{name}", f"Always 1; the label has the node's {label}.", labels=[label]
        )
        family.add_metric([text], 1)
        yield family

    for name, help_, value in (
        ("phantomdb_lag_bytes", "Replication lag in bytes; NaN until first caught up.", own.lag),
        ("phantomdb_lag_seconds", "Upper bound on staleness; up to 0.5 when idle.", lag_s),
        ("phantomdb_raft_unavailable_groups", "Groups with no known leader.", unled),
        ("phantomdb_members_unwell", "Members that are neither running nor streaming.", unwell),
        ("patroni_primary", "1 if this node leads the system group.", leads),
        ("patroni_replica", "1 if this node does not lead the system group.", not leads),
        (
            "patroni_postgres_running",
            "1 unless the node is starting or stopping.",
            own.state not in ("starting", "stopping"),
        ),
        (
            "patroni_postgres_streaming",
            "1 on a replica that has caught up.",
            own.state == "streaming",
        ),
        ("patroni_postgres_server_version", "The value of server_version_num.", SERVER_VERSION),
        ("patroni_postgres_timeline", "The term of the system group.", own.timeline),
        ("patroni_xlog_location", "Bytes applied, on the primary; else 0.", position * leads),
        (
            "patroni_xlog_replayed_location",
            "Bytes applied, on a replica; else 0.",
            position * (not leads),
        ),
        ("patroni_cluster_unlocked", "1 while no primary is known.", not has_leader),
        ("patroni_is_paused", "1 in maintenance mode.", cluster.pause),
    ):
        family = GaugeMetricFamily(name, help_, labels=["scope", "name"])
        family.add_metric([cluster.scope, own.name], math.nan if value is None else value)
        yield family


def _of_links(cluster: ClusterHealth) -> Metric:
    help_ = "1 while the link to a running peer is in the state routed or down, else 0."
    family = GaugeMetricFamily("phantomdb_peer_link_impaired", help_, labels=["peer", "state"])
    own = cluster.answered_by
    states = {frozenset(link.nodes): link.state for link in cluster.impaired_links}
    for peer in (member.name for member in cluster.members if member.name != own):
        for state in ("routed", "down"):
            family.add_metric([peer, state], states.get(frozenset((own, peer))) == state)
    return family


def _of_tasks(success_ages_s: Mapping[str, float]) -> Metric:
    help_ = "Time since a periodic task last finished without an error. It grows during long work."
    family = GaugeMetricFamily("phantomdb_task_success_age_seconds", help_, labels=["task"])
    for task, age_s in sorted(success_ages_s.items()):
        family.add_metric([task], age_s)
    return family


def _of_scaling(cluster: ClusterHealth, paused: int) -> Iterator[Metric]:
    own = next(member for member in cluster.members if member.name == cluster.answered_by)
    usage = own.usage or Usage(0, 0, 0, 0)
    for name, help_, value in (
        ("usage_cpu_ratio", "Share of its processors that the node used in 2 s.", usage.cpu / 100),
        ("usage_disk_ratio", "Share of the data directory's disk in use.", usage.disk / 100),
        ("usage_connections", "Open connections of SQL and Redis clients.", usage.connections),
        ("usage_statements_per_second", "The rate of statements over 2 s.", usage.statements),
        ("scaling_paused_policies", "Scaling policies that wait to be resumed.", paused),
    ):
        yield GaugeMetricFamily(f"phantomdb_{name}", help_, value=value)


def _of_prepared(ages_s: Mapping[str, float]) -> Iterator[Metric]:
    help_ = "Unfinished transactions of PREPARE TRANSACTION in the cluster."
    yield GaugeMetricFamily("phantomdb_prepared_transactions", help_, value=len(ages_s))
    help_ = "Age of each of the 10 oldest prepared transactions, once it is 5 seconds old."
    ages = GaugeMetricFamily("phantomdb_prepared_transaction_age_seconds", help_, labels=["gid"])
    for name, age_s in list(ages_s.items())[:_NAMED_PREPARED_MAX]:
        if age_s >= _NAMED_PREPARED_FROM_S:
            ages.add_metric([name], age_s)
    yield ages


def _of_reported(reported: Reported) -> Iterator[Metric]:
    help_ = "Age of the newest backup: full (+Inf if there is none), or changes (absent if none)."
    ages = GaugeMetricFamily("phantomdb_backup_age_seconds", help_, labels=["kind"])
    for kind, age_s in {"full": math.inf, **reported.backup_ages_s}.items():
        ages.add_metric([kind], age_s)
    yield ages
    labels = ["link", "database"]
    help_ = "Always 1; the label has the state that `region status` shows for a link."
    states = GaugeMetricFamily("phantomdb_region_link_state", help_, labels=[*labels, "state"])
    help_ = "Age of the other cluster's oldest commit that may not have arrived; NaN at first."
    lags = GaugeMetricFamily("phantomdb_region_link_lag_seconds", help_, labels=labels)
    for link in reported.links:
        states.add_metric([link["name"], link["database"], link["state"]], 1)
        lag_s = math.nan if link["lag_s"] is None else link["lag_s"]
        lags.add_metric([link["name"], link["database"]], lag_s)
    yield from (states, lags)


def _of_subscriptions(reported: Reported) -> Iterator[Metric]:
    labels = ["subscription", "database"]
    help_ = "Always 1; the label has the state that `phantom_subscription_status` shows."
    states = GaugeMetricFamily("phantomdb_subscription_state", help_, labels=[*labels, "state"])
    help_ = "Size of the source's log that is not applied; NaN unless copying or streaming."
    lags = GaugeMetricFamily("phantomdb_subscription_lag_bytes", help_, labels=labels)
    for subscription in reported.subscriptions:
        names = [subscription["name"], subscription["database"]]
        states.add_metric([*names, subscription["state"]], 1)
        lags.add_metric(
            names, math.nan if subscription["lag_bytes"] is None else subscription["lag_bytes"]
        )
    yield from (states, lags)


def _of_slots(reported: Reported) -> Iterator[Metric]:
    labels = ["slot", "database"]
    help_ = "Always 1; the label says whether a replication slot is `active`, `inactive` or `lost`."
    states = GaugeMetricFamily("phantomdb_slot_state", help_, labels=[*labels, "state"])
    for slot in reported.slots:
        states.add_metric([slot["name"], slot["database"], slot["state"]], 1)
    yield states

    for name, key, help_ in (
        ("lag_bytes", "lag_bytes", "Size of the changes that the consumer has not confirmed."),
        ("room_bytes", "room_bytes", "Further lag at which the slot is lost; NaN without a limit."),
        (
            "decoding_lag_seconds",
            "decoding_lag_s",
            "Age of the last decoded moment; up to 5 when idle.",
        ),
    ):
        family = GaugeMetricFamily(f"phantomdb_slot_{name}", help_, labels=labels)
        for slot in reported.slots:
            family.add_metric(
                [slot["name"], slot["database"]], math.nan if slot[key] is None else slot[key]
            )
        yield family


def _by(name: str, help_: str, label: str, counts: Mapping[str, int]) -> CounterMetricFamily:
    family = CounterMetricFamily(f"phantomdb_{name}", help_, labels=[label])
    for key, count in counts.items():
        family.add_metric([key], count)
    return family

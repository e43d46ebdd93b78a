"""The metrics of the storage engine's levels, its backlog, its caches of files, and its damage."""

from collections.abc import Iterator, Mapping

from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, Metric

LEVELS = 7
_GAUGES = {
    "unrepaired_damage": "Damaged files and differing replicas that this node has now.",
    "recent_repairs": "Repairs and rejoins that began within a day, also before a restart.",
    "scrub_age_seconds": "Time since the last scrub has ended, or else since the first start.",
    "compaction_debt_bytes": "Estimated bytes that compactions must write to catch up.",
    "level0_sublevels": "Depth of overlapping files in level 0. Writes slow down above 8.",
    "tables_set_aside": "Table files that are never compacted, because they were found damaged.",
    "read_amplification": "The most table files that a lookup may consult.",
    "writes_waiting": "Writes that wait at this node's leaders for compactions.",
    "open_table_files": "Table files that are kept open.",
    "table_metadata_bytes": "Bytes in the records of table files, and cached filters and indexes.",
}
_COUNTERS = {
    "damaged_files_found": "Files in which this node has found damage.",
    "repairs": "Repairs in which snapshots have replaced damaged replicas of this node.",
    "background_errors": "Flushes, compactions and other background jobs that have failed.",
    "verified_bytes": "Bytes of files that scrubs, repairs and `phantomdb verify` have read.",
    "flushed_bytes": "Bytes of tables that flushes have written.",
    "writes_delayed": "Writes that had to wait at this node's leaders for compactions.",
    "prefetched_blocks": "Blocks that were requested from the disk ahead of their reads.",
    "table_metadata_reads": "Parts of filters and indexes that were loaded from table files.",
}
_BY_LEVEL = {
    "level_files": "Table files in each level.",
    "level_bytes": "Bytes of the table files in each level.",
}


def of_engine(stats: Mapping[str, int]) -> Iterator[Metric]:
    """Yield the metrics for the core's counters."""
    for name, help_ in _GAUGES.items():
        yield GaugeMetricFamily(f"phantomdb_{name}", help_, value=stats.get(name, 0))
    for name, help_ in _COUNTERS.items():
        yield CounterMetricFamily(f"phantomdb_{name}", help_, value=stats.get(name, 0))
    for name, help_ in _BY_LEVEL.items():
        family = GaugeMetricFamily(f"phantomdb_{name}", help_, labels=["level"])
        for level in range(LEVELS):
            family.add_metric([str(level)], stats.get(f"{name}_{level}", 0))
        yield family
    help_ = "Seconds that writes were throttled or stalled for flushes and compactions."
    throttled_s = stats.get("throttled_ms", 0) / 1_000
    yield CounterMetricFamily("phantomdb_write_throttled_seconds", help_, value=throttled_s)
    help_ = "The part of the throttled seconds in which committed entries could not be applied."
    throttled_s = stats.get("apply_throttled_ms", 0) / 1_000
    yield CounterMetricFamily("phantomdb_apply_throttled_seconds", help_, value=throttled_s)

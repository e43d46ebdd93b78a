"""The settings of an index. They are stored by their flat names, with strings as values."""

import re
from collections.abc import Callable, Iterator
from functools import partial

from phantomdb.server.search import values
from phantomdb.server.search.analysis.options import WORDS_MAX
from phantomdb.server.search.errors import illegal, unsupported
from phantomdb.server.search.values import Json

SHARDS_MAX = 256
REPLICAS_MAX = 4
REPLICAS, AUTO_EXPAND = "number_of_replicas", "auto_expand_replicas"
DEFAULTS = {"number_of_shards": "1", REPLICAS: "2"}
#: Times in milliseconds. Only the node sets the first two, and it does not show the second.
CREATED = "creation_date"
ROLLED_OVER = "lifecycle.rollover_date"
ORIGINATED = "lifecycle.origination_date"
POLICY_NAME = "lifecycle.name"
ROLLOVER_ALIAS = "lifecycle.rollover_alias"
_RANGE = re.compile(r"([0-9]+)-([0-9]+|all)")
_WORD_LENGTH_MAX = 255
_DEPTH_MAX = 5
_DEFAULT_FIELDS_MAX = 1_000


def _integer(least: int, most: int, value: object, name: str) -> str:
    return str(values.integer(value, name, least, most))


def _fixed_limit(least: int, value: object, name: str) -> str:
    if (limit := values.integer(value, name)) < least:
        raise unsupported(f"lowering [index.{name}] below {least}")
    return str(limit)


def _flag(value: object, name: str) -> str:
    return values.choice(value, name, ("true", "false"))


def _interval(value: object, name: str) -> str:
    if (text := values.text(value, name)) != "-1":
        values.duration_ms(text, name)
    return text


def _texts(most: int, value: object, name: str) -> object:
    texts = [values.text(item, name) for item in values.one_or_many(value, name, most)]
    return texts if isinstance(value, list) else texts[0]


def _word(value: object, name: str) -> str:
    if len(text := values.text(value, name)) > _WORD_LENGTH_MAX:
        raise illegal(f"[index.{name}] has at most {_WORD_LENGTH_MAX} characters")
    return text


def _no_time(value: object, name: str) -> str:
    return values.choice(value, name, ("0", "0s", "0ms"))


def _replica_range(value: object, name: str) -> str:
    if (text := _word(value, name)) == "false":
        return text
    found = _RANGE.fullmatch(text)
    if not found or (found[2] != "all" and int(found[1]) > int(found[2])):
        raise illegal(f"[index.{name}] must be false or a range such as 0-1, but is [{text}]")
    if int(found[1]) > REPLICAS_MAX:
        raise unsupported(f"[index.{name}] with a lower bound above {REPLICAS_MAX}")
    return text


def expanded_replicas(settings: Json) -> int | None:
    """Return the replicas that `auto_expand_replicas` asks for, if it is set.

    That is its upper bound, since any shard gets its copies only as far as there are nodes.
    """
    if not (found := _RANGE.fullmatch(settings.get(AUTO_EXPAND) or "")):
        return None
    return REPLICAS_MAX if found[2] == "all" else min(int(found[2]), REPLICAS_MAX)


#: Settings that tune Lucene's files, caches and logs. They change no result, and are only kept.
_TUNING = """codec priority store.type compound_format translog.durability translog.sync_interval
    translog.flush_threshold_size merge.scheduler.max_thread_count merge.scheduler.max_merge_count
    merge.policy.segments_per_tier merge.policy.max_merged_segment merge.policy.max_merge_at_once
    merge.policy.floor_segment merge.policy.deletes_pct_allowed search.idle.after
    unassigned.node_left.delayed_timeout write.wait_for_active_shards max_refresh_listeners
    soft_deletes.retention_lease.period indexing.slowlog.source number_of_routing_shards
    translog.retention.size translog.retention.age translog.generation_threshold_size
    merge.policy.expunge_deletes_allowed shard.check_on_startup allocation.max_retries
    search.slowlog.level indexing.slowlog.level routing.allocation.include._tier_preference
    replication.type"""
#: Limits that are fixed here. A value below Elasticsearch's default would not be enforced.
_LIMITS = {
    "max_docvalue_fields_search": 100,
    "max_inner_result_window": 100,
    "max_terms_count": 65_536,
    "max_regex_length": 1_000,
    "analyze.max_token_count": 10_000,
    "highlight.max_analyzed_offset": 1_000_000,
    "mapping.nested_objects.limit": 10_000,
    # The features that these limit are absent.
    "max_script_fields": 0,
    "max_rescore_window": 1,
    "max_slices_per_scroll": 1,
}
_SWITCHES = """requests.cache.enable queries.cache.enabled soft_deletes.enabled
    load_fixed_bitset_filters_eagerly merge.scheduler.auto_throttle"""
_SLOW_LOGS = [
    f"{log}.slowlog.threshold.{phase}.{level}"
    for log, phase in (("search", "query"), ("search", "fetch"), ("indexing", "index"))
    for level in ("warn", "info", "debug", "trace")
]

_READERS: dict[str, Callable[[object, str], object]] = {
    **dict.fromkeys(_TUNING.split(), _word),
    **dict.fromkeys(_SWITCHES.split(), _flag),
    **dict.fromkeys(_SLOW_LOGS, _interval),
    **dict.fromkeys((POLICY_NAME, ROLLOVER_ALIAS), _word),
    **dict.fromkeys((CREATED, ORIGINATED), partial(_integer, 0, values.LONG_MAX)),
    **{name: partial(_fixed_limit, least) for name, least in _LIMITS.items()},
    AUTO_EXPAND: _replica_range,
    "gc_deletes": _no_time,
    "mapping.nested_fields.limit": partial(_integer, 0, values.INT_MAX),
    "mapping.depth.limit": partial(_integer, 1, values.INT_MAX),
    "number_of_shards": partial(_integer, 1, SHARDS_MAX),
    REPLICAS: partial(_integer, 0, REPLICAS_MAX),
    "refresh_interval": _interval,
    "hidden": _flag,
    "blocks.write": _flag,
    "max_result_window": partial(_integer, 1, values.INT_MAX),
    "mapping.total_fields.limit": partial(_integer, 0, values.INT_MAX),
    "query.default_field": partial(_texts, _DEFAULT_FIELDS_MAX),
    "max_ngram_diff": partial(_integer, 0, values.INT_MAX),
    "max_shingle_diff": partial(_integer, 0, values.INT_MAX),
    "knn": _flag,
    "knn.algo_param.ef_search": partial(_integer, 2, values.INT_MAX),
    "search.default_pipeline": values.text,
}


def is_fixed(name: str) -> bool:
    """Whether a setting cannot be changed once its index exists."""
    return name.startswith("analysis.") or name in (*DEFAULTS, CREATED)


def read_settings(given: object) -> Json:
    """Return the settings of a request. `None` resets one to its default."""
    settings: Json = {}
    for name, value in flattened(given):
        if name.startswith("analysis."):
            settings[name] = None if value is None else _texts(WORDS_MAX, value, name)
            continue
        if name not in _READERS:
            raise illegal(f"unknown or unsupported setting [index.{values.shown(name)}]")
        settings[name] = DEFAULTS.get(name) if value is None else _READERS[name](value, name)
    return settings


def flattened(given: object, prefix: str = "", depth: int = 0) -> Iterator[tuple[str, object]]:
    """Yield settings by their dotted names, without `index.`."""
    for name, value in values.members(given, "settings").items():
        if isinstance(value, dict) and depth < _DEPTH_MAX:
            yield from flattened(value, f"{prefix}{name}.", depth + 1)
        else:
            yield f"{prefix}{name}".removeprefix("index."), value


def public_settings(settings: Json, *, is_flat: bool, prefix: str = "index.") -> Json:
    """Return settings as the API shows them."""
    flat = {
        prefix + name: value
        for name, value in settings.items()
        if value is not None and name != ROLLED_OVER
    }
    if is_flat:
        return flat
    tree: Json = {}
    for name, value in flat.items():
        node, (*parents, last) = tree, name.split(".")
        if name.startswith("index.knn."):  # `knn` has a value of its own.
            parents = ["index", ".".join(parents[1:])]
        for part in parents:
            node = node.setdefault(part, {})
        node[last] = value
    return tree

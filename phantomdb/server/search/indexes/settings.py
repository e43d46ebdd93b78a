"""The settings of an index. They are stored by their flat names, with strings as values."""

from collections.abc import Callable, Iterator
from functools import partial

from phantomdb.server.search import values
from phantomdb.server.search.analysis.options import WORDS_MAX
from phantomdb.server.search.errors import illegal
from phantomdb.server.search.values import Json

SHARDS_MAX = 256
REPLICAS_MAX = 4
DEFAULTS = {"number_of_shards": "1", "number_of_replicas": "2"}
_DEPTH_MAX = 5
_DEFAULT_FIELDS_MAX = 1_000


def _integer(least: int, most: int, value: object, name: str) -> str:
    return str(values.integer(value, name, least, most))


def _flag(value: object, name: str) -> str:
    return values.choice(value, name, ("true", "false"))


def _interval(value: object, name: str) -> str:
    if (text := values.text(value, name)) != "-1":
        values.duration_ms(text, name)
    return text


def _texts(most: int, value: object, name: str) -> object:
    texts = [values.text(it, name) for it in values.one_or_many(value, name, most)]
    return texts if isinstance(value, list) else texts[0]


_READERS: dict[str, Callable[[object, str], object]] = {
    "number_of_shards": partial(_integer, 1, SHARDS_MAX),
    "number_of_replicas": partial(_integer, 0, REPLICAS_MAX),
    "refresh_interval": _interval,
    "hidden": _flag,
    "blocks.write": _flag,
    "max_result_window": partial(_integer, 1, values.INT_MAX),
    "mapping.total_fields.limit": partial(_integer, 0, values.INT_MAX),
    "query.default_field": partial(_texts, _DEFAULT_FIELDS_MAX),
    "max_ngram_diff": partial(_integer, 0, values.INT_MAX),
    "knn": _flag,
    "knn.algo_param.ef_search": partial(_integer, 2, values.INT_MAX),
    "search.default_pipeline": values.text,
}


def is_fixed(name: str) -> bool:
    """Whether a setting cannot be changed once its index exists."""
    return name.startswith("analysis.") or name in (*DEFAULTS, "max_ngram_diff")


def read_settings(given: object) -> Json:
    """Return the settings of a request. `None` resets one to its default."""
    settings: Json = {}
    for name, value in _flattened(given, "", 0):
        if name.startswith("analysis."):
            settings[name] = None if value is None else _texts(WORDS_MAX, value, name)
            continue
        if name not in _READERS:
            raise illegal(f"unknown or unsupported setting [index.{values.shown(name)}]")
        settings[name] = DEFAULTS.get(name) if value is None else _READERS[name](value, name)
    return settings


def _flattened(given: object, prefix: str, depth: int) -> Iterator[tuple[str, object]]:
    for name, value in values.members(given, "settings").items():
        if isinstance(value, dict) and depth < _DEPTH_MAX:
            yield from _flattened(value, f"{prefix}{name}.", depth + 1)
        else:
            yield f"{prefix}{name}".removeprefix("index."), value


def shown(settings: Json, *, is_flat: bool) -> Json:
    """Return settings as the API shows them."""
    flat = {f"index.{name}": it for name, it in settings.items() if it is not None}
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

"""The types of fields: their parameters, and the form in which the core reads them. Pure."""

from phantomdb.server.search import values
from phantomdb.server.search.analysis.analyzers import Analysis
from phantomdb.server.search.date_patterns import check_readable
from phantomdb.server.search.dates import DEFAULT_FORMAT, date_format
from phantomdb.server.search.errors import bad_mapping, illegal
from phantomdb.server.search.values import Json

DIMENSIONS_MAX = 4_096
_COPIES_MAX = 32
_BITS = {"long": 64, "integer": 32, "short": 16, "byte": 8}
#: The types in which every matching term scores 1, and the types that the core indexes them as.
UNSCORED = {"match_only_text": "text", "wildcard": "keyword"}
_CORE_TYPES = dict.fromkeys(_BITS, "long") | {
    **UNSCORED,
    "ip": "keyword",
    "scaled_float": "double",
    "half_float": "float",
    "date_nanos": "date",
    "dense_vector": "vector",
    "knn_vector": "vector",
}
#: The flags by which the core tells some of those types from their plain ones.
_CORE_FLAGS = {"ip": "is_address", "half_float": "is_half", "date_nanos": "has_nanos"}
#: Parameters that are accepted only with the value that describes the core's behaviour.
_FIXED = {"coerce": True, "ignore_z_value": True}
#: The parameters of all types that the core indexes.
OF_INDEXED = (
    *("fields", "index", "doc_values", "store", "eager_global_ordinals", "copy_to", "fielddata"),
    *_FIXED,
)
_OF_VALUES = ("null_value", "ignore_malformed")
#: The further parameters of each.
PARAMETERS = {
    "text": ("analyzer", "search_analyzer", "position_increment_gap"),
    "keyword": ("ignore_above", "null_value", "normalizer"),
    "match_only_text": (),
    "wildcard": ("ignore_above", "null_value"),
    **dict.fromkeys(("date", "date_nanos"), ("format", *_OF_VALUES)),
    "half_float": _OF_VALUES,
    **dict.fromkeys((*_BITS, "double", "float", "boolean", "ip", "geo_point"), _OF_VALUES),
    "scaled_float": ("scaling_factor", *_OF_VALUES),
    "dense_vector": ("dims", "similarity", "index_options", "element_type"),
    "knn_vector": ("dimension", "space_type", "method", "data_type"),
}
_TERM_VECTORS = (
    *("no", "yes", "with_positions", "with_offsets", "with_positions_offsets"),
    *("with_positions_payloads", "with_positions_offsets_payloads"),
)
#: Parameters that are stored but ignored, each with the values that change no result.
INERT: dict[str, dict[str, tuple[str, ...]]] = {
    "text": {
        "norms": ("true",),
        "index_options": ("positions", "offsets"),
        "index_phrases": ("false",),
        "similarity": ("bm25",),
        "term_vector": _TERM_VECTORS,
    },
    "keyword": {
        "norms": ("false",),
        "index_options": ("docs",),
        "similarity": ("bm25",),
        "split_queries_on_whitespace": ("false",),
    },
}
#: The parameters of the types that it does not index.
UNINDEXED = {"binary": ("store", "doc_values"), "alias": ("path",)}
_FLAGS = (
    "index",
    "doc_values",
    "store",
    "eager_global_ordinals",
    "fielddata",
    "ignore_malformed",
    "norms",
    "index_phrases",
    "split_queries_on_whitespace",
)
_SIMILARITIES = ("cosine", "l2_norm", "dot_product", "max_inner_product")
_SPACES = {"l2": "l2_norm", "cosinesimil": "cosine", "innerproduct": "max_inner_product"}


def core_type(kind: str) -> str:
    """Return the core's name for a type."""
    return _CORE_TYPES.get(kind, kind)


def read_parameter(key: str, value: object) -> object:
    """Return a parameter as a mapping stores it."""
    match key:
        case "analyzer" | "search_analyzer" | "normalizer":
            value = values.text(value, key)
        case _ if key in _FLAGS:
            value = values.boolean(value, key)
        case _ if key in _FIXED:
            value = values.choice(value, key, [str(_FIXED[key]).lower()]) == "true"
        case "ignore_above":
            value = values.integer(value, key)
        case "position_increment_gap":
            value = values.integer(value, key, 0, 1_000)
        case "scaling_factor":
            if (value := float(values.number(value, key))) <= 0:
                raise illegal("[scaling_factor] must be a positive number")
        case "copy_to":
            value = [
                values.text(target, key) for target in values.one_or_many(value, key, _COPIES_MAX)
            ]
        case "format":
            value = date_format(values.text(value, key)).source
            check_readable(value)
        case "meta":
            value = {
                name: values.text(text, name) for name, text in values.members(value, key).items()
            }
    return value


def awaits_dimensions(mapping: Json) -> bool:
    """Whether a field gets its `dims` from its first vector. Until then, the core lacks it."""
    return mapping.get("type") == "dense_vector" and "dims" not in mapping


def vector_options(mapping: Json) -> Json:
    """Return the core's options of a `dense_vector` or a `knn_vector`. Raises a 400."""
    if mapping["type"] == "dense_vector":
        size, similarity = "dims", mapping.get("similarity", "cosine")
        method = values.members(mapping.get("index_options", {}), "index_options")
        graph = values.members(method, "index_options", ("type", "m", "ef_construction"))
    else:
        known = ("name", "engine", "space_type", "parameters")
        size, method = "dimension", values.members(mapping.get("method", {}), "method", known)
        space = method.get("space_type", mapping.get("space_type", "l2"))
        similarity = _SPACES[values.choice(space, "space_type", _SPACES)]
        graph = values.members(method.get("parameters", {}), "parameters", ("m", "ef_construction"))
    values.choice(method.get("name", method.get("type", "hnsw")), "method", ["hnsw"])
    elements = mapping.get("element_type", mapping.get("data_type", "float"))
    values.choice(elements, "element_type", ["float"])
    given = values.required(mapping, size, mapping["type"])
    return {
        "dimensions": values.integer(given, size, 1, DIMENSIONS_MAX),
        "similarity": values.choice(similarity, "similarity", _SIMILARITIES),
        "m": values.integer(graph.get("m", 16), "m", 2, 100),
        "ef_construction": values.integer(
            graph.get("ef_construction", 100), "ef_construction", 2, 3_200
        ),
    }


def for_core(path: str, mapping: Json, analysis: Analysis) -> Json:
    """Return a field as the core reads it. Raises a 400.

    See `rust_core/search/index/src/search/mapping/field.rs`.
    """
    kind = mapping["type"]
    if core_type(kind) == "vector":
        if mapping.get("copy_to"):
            raise bad_mapping(f"the vector field [{path}] cannot have [copy_to]")
        return {"path": path, "type": "vector", "vector": vector_options(mapping)}
    own = {key: mapping[key] for key in (*PARAMETERS[kind], "copy_to") if key in mapping}
    if not own.get("ignore_malformed", True):
        del own["ignore_malformed"]
    if "format" in own or kind == "date_nanos" or (kind == "date" and "ignore_malformed" in own):
        own |= date_format(own.pop("format", DEFAULT_FORMAT.source)).for_core()
    if "normalizer" in own:
        own["normalizer"] = analysis.normalizer(own["normalizer"]).spec
    if core_type(kind) == "text" and analysis.defines("default"):
        own.setdefault("analyzer", "default")
    if kind == "scaled_float" and "scaling_factor" not in own:
        raise bad_mapping(f"Field [{path}] requires [scaling_factor]")
    if kind in _CORE_FLAGS:
        own[_CORE_FLAGS[kind]] = True
    if kind in _BITS:
        own |= {"min": -(1 << _BITS[kind] - 1), "max": (1 << _BITS[kind] - 1) - 1}
    return {"path": path, "type": core_type(kind), **own}

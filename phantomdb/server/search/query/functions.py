"""`function_score`, with the functions that need no script."""

from collections.abc import Callable

from phantomdb.server.search import geo, values
from phantomdb.server.search.errors import illegal, malformed, misfit, unsupported
from phantomdb.server.search.indexes.mapping import Field
from phantomdb.server.search.query.leaves import Leaves, boosted
from phantomdb.server.search.values import Json

FUNCTIONS_MAX = 256
_CURVES = ("gauss", "exp", "linear")
_KINDS = ("field_value_factor", "random_score", "script_score", *_CURVES)
_OF_FUNCTION = ("weight", *_KINDS)
OPTIONS = (
    *("query", "functions", "score_mode", "boost_mode", "max_boost", "min_score", "boost"),
    *_OF_FUNCTION,
)
_MODES = ("multiply", "sum", "avg", "max", "min")
_MODIFIERS = ("none", "log", "log1p", "log2p", "ln", "ln1p", "ln2p", "square", "sqrt", "reciprocal")
_SCORE_MAX = 3.4e38


def compile_query(leaves: Leaves, options: Json, compile_: Callable[[object], Json]) -> Json:
    """Return the core's form of the query. `compile_` compiles those within it."""
    own = {key: options[key] for key in _OF_FUNCTION if key in options}
    if own and "functions" in options:
        raise malformed("[function_score] takes either [functions] or a single function")
    listed = values.array(options.get("functions", [own] * bool(own)), "functions", FUNCTIONS_MAX)
    listed = [values.members(item, "functions", ("filter", *_OF_FUNCTION)) for item in listed]
    leaves.count(len(listed))
    score_mode = values.choice(
        options.get("score_mode", "multiply"), "score_mode", (*_MODES, "first")
    )
    boost_mode = values.choice(
        options.get("boost_mode", "multiply"), "boost_mode", (*_MODES, "replace")
    )
    least = options.get("min_score")
    functions = {
        "all": [_function(leaves, item) for item in listed],
        # A single function without a filter is not divided by its weight.
        "score_mode": "first" if len(listed) == 1 and "filter" not in listed[0] else score_mode,
        "max_boost": values.number(options.get("max_boost", _SCORE_MAX), "max_boost"),
        "boost_mode": boost_mode.replace("replace", "first") if listed else "multiply",
        "min_score": None if least is None else values.number(least, "min_score"),
    }
    return {
        "type": "functions",
        "query": boosted(
            compile_(options.get("query", {"match_all": {}})), options.get("boost", 1)
        ),
        "filters": [compile_(item["filter"]) if "filter" in item else None for item in listed],
        "functions": functions,
    }


def _function(leaves: Leaves, given: Json) -> Json:
    weight = values.number(given.get("weight", 1), "weight")
    if weight < 0:
        raise illegal("[weight] cannot be negative")
    field: Field | None
    match [kind for kind in _KINDS if kind in given]:
        case [] if "weight" in given:
            field, formula = None, {"type": "one"}
        case ["script_score"]:
            raise unsupported("[script_score]", "scripting is not implemented")
        case ["random_score"]:
            field, formula = _random(leaves, given["random_score"])
        case ["field_value_factor"]:
            field, formula = _factor(leaves, given["field_value_factor"])
        case [curve]:
            field, formula = _decay(leaves, curve, given[curve])
        case _:
            raise malformed("each of [functions] must have one function, or a [weight]")
    return {"weight": weight, "field": field and field.position, "formula": formula}


def _numeric(leaves: Leaves, name: str, *others: str) -> Field:
    field = leaves.fields.get(name)
    if field is None or field.type not in ("long", "double", "float", "date", "boolean", *others):
        raise misfit(f"[function_score] cannot compute with the field [{values.shown(name)}]")
    if not field.mapping.get("doc_values", True):
        raise misfit(f"[function_score] needs doc values, which [{field.name}] does not have")
    return field


def _random(leaves: Leaves, given: object) -> tuple[Field | None, Json]:
    body = values.members(given, "random_score", ("seed", "field"))
    seed = values.text(body.get("seed", leaves.now_ms()), "seed")
    name = values.text(body.get("field", "_id"), "field")
    field = None if name in ("_id", "_seq_no") else _numeric(leaves, name, "keyword")
    return field, {"type": "random", "seed": int.from_bytes(seed.encode()) % (2**64 - 59)}


def _factor(leaves: Leaves, given: object) -> tuple[Field | None, Json]:
    body = values.members(given, "field_value_factor", ("field", "factor", "modifier", "missing"))
    name = values.text(values.required(body, "field", "field_value_factor"), "field")
    missing = None if body.get("missing") is None else values.number(body["missing"], "missing")
    field = None if missing is not None and name not in leaves.fields else _numeric(leaves, name)
    return field, {
        "type": "factor",
        "factor": values.single_precision(values.number(body.get("factor", 1), "factor")),
        "modifier": values.choice(body.get("modifier", "none"), "modifier", _MODIFIERS),
        "missing": missing,
    }


def _decay(leaves: Leaves, curve: str, given: object) -> tuple[Field, Json]:
    named = dict(values.members(given, curve))
    mode = values.choice(named.pop("multi_value_mode", "min"), "multi_value_mode", _MODES[1:])
    name, body = values.only_member(named, curve)
    body = values.members(body, curve, ("origin", "scale", "offset", "decay"))
    field = _numeric(leaves, name, "geo_point")
    if field.has_nanos:
        raise illegal(f"[{curve}] of the date_nanos field [{name}] is not supported")
    origin: object
    length: Callable[[object, str], float]
    if field.type == "date":
        origin, length = field.convert(body.get("origin", "now"), leaves.now_ms), values.duration_ms
    elif field.type == "geo_point":
        origin, length = geo.point(body.get("origin"), "origin"), geo.distance_m
    else:
        origin, length = values.number(body.get("origin"), "origin"), values.number
    scale = length(values.required(body, "scale", curve), "scale")
    offset = 0 if body.get("offset", 0) in (0, "0") else length(body["offset"], "offset")
    decay = values.number(body.get("decay", 0.5), "decay")
    if scale <= 0 or offset < 0 or not 0 < decay < 1:
        raise illegal("[scale] must be above 0, [offset] at least 0, and [decay] between 0 and 1")
    own = {"origin": origin, "offset": offset, "scale": scale, "decay": decay, "mode": mode}
    return field, {"type": "decay", "curve": curve, **own}

"""Queries by place: areas on the earth, and the nearest vectors."""

from collections.abc import Callable

from phantomdb.server.search import geo, values
from phantomdb.server.search.errors import illegal, misfit
from phantomdb.server.search.indexes.field_types import DIMENSIONS_MAX, vector_options
from phantomdb.server.search.query.leaves import NONE, Leaves, boolean
from phantomdb.server.search.values import Json

NEAREST_MAX = 10_000
_FILTERS_MAX = 1_024
#: A graph is asked for at least this many candidates, unless a request or a setting differs.
_CANDIDATES = 100
_OF_AREAS = ("boost", "ignore_unmapped", "validation_method", "distance", "distance_type")
_SIDES = ("top", "left", "bottom", "right")
_CORNERS = ("top_left", "top_right", "bottom_left", "bottom_right")
OF_KNN = ("field", "query_vector", "k", "num_candidates", "filter", "similarity", "boost")
_OF_OPENSEARCH = ("vector", "k", "filter", "boost", "method_parameters")


def _within(leaves: Leaves, name: str, options: Json, area: Json) -> Json:
    values.choice(options.get("validation_method", "strict"), "validation_method", ["strict"])
    field = leaves.searched(name)
    if values.flag(options, "ignore_unmapped") and field is None:
        return NONE
    if field is None or field.type != "geo_point":
        raise misfit(f"failed to find geo_point field [{name}]", "query_shard_exception")
    return {"type": "within", "field": field.position, "area": area}


def in_circle(leaves: Leaves, options: Json) -> Json:
    """Compile `geo_distance`."""
    name, centre = values.only_member(
        {key: value for key, value in options.items() if key not in _OF_AREAS}, "geo_distance"
    )
    values.choice(options.get("distance_type", "arc"), "distance_type", ("arc", "plane"))
    radius_m = geo.distance_m(values.required(options, "distance", "geo_distance"), "distance")
    if radius_m <= 0:
        raise illegal("[distance] must be greater than zero")
    circle = {"centre": geo.point(centre, name), "radius_m": radius_m}
    return _within(leaves, name, options, {"circle": circle})


def in_box(leaves: Leaves, options: Json) -> Json:
    """Compile `geo_bounding_box`."""
    name, given = values.only_member(
        {key: value for key, value in options.items() if key not in _OF_AREAS[:3]},
        "geo_bounding_box",
    )
    box = {}
    for key, value in values.members(given, name, (*_SIDES, *_CORNERS)).items():
        if key in _SIDES:
            box[key] = values.number(value, key)
        else:
            box |= zip(key.split("_"), geo.point(value, key).values(), strict=True)
    top, left, bottom, right = (values.required(box, side, "geo_bounding_box") for side in _SIDES)
    geo.point([left, top], "top_left")
    geo.point([right, bottom], "bottom_right")
    if top < bottom:
        raise illegal(f"[top] is below [bottom]: {top} < {bottom}")
    return _within(leaves, name, options, {"box": box})


def read_knn(given: object) -> Json:
    """Return a `knn` query in Elasticsearch's form, also if it has OpenSearch's."""
    if "field" in (body := values.members(given, "knn")) and not isinstance(body["field"], dict):
        return values.members(body, "knn", OF_KNN)
    name, own = values.only_member(body, "knn")
    own = dict(values.members(own, "knn", _OF_OPENSEARCH))
    method = values.members(own.pop("method_parameters", {}), "method_parameters", ("ef_search",))
    count = values.integer(values.required(own, "k", "knn"), "k", 1, NEAREST_MAX)
    if "ef_search" in method:
        own["num_candidates"] = max(values.integer(method["ef_search"], "ef_search", 1), count)
    return {"field": name, "query_vector": own.pop("vector", None), **own}


def _least_score(similarity: str, bound: float) -> float:
    """Return the score of a vector at a distance, or with a cosine or an inner product."""
    if similarity == "l2_norm":
        return 1 / (1 + bound * bound)
    if similarity == "max_inner_product":
        return 1 + bound if bound > 0 else 1 / (1 - bound)
    return (1 + bound) / 2


def nearest(leaves: Leaves, options: Json, compile_: Callable[[object], Json], count: int) -> Json:
    """Compile the result of `read_knn`: the nearest of each shard, by default `count`."""
    name = values.text(options["field"], "field")
    given = values.array(values.required(options, "query_vector", "knn"), "vector", DIMENSIONS_MAX)
    vector = [values.number(element, "vector") for element in given]
    most = options.get("num_candidates")
    count = values.integer(options.get("k", count if most is None else most), "k", 1, NEAREST_MAX)
    if most is None:
        usual = leaves.definition.settings.get("knn.algo_param.ef_search")
        most = max(int(usual), count) if usual else max(count * 3 // 2, _CANDIDATES)
        most = min(most, NEAREST_MAX)
    candidates = values.integer(most, "num_candidates", count, NEAREST_MAX)
    leaves.count(15)  # It costs as much as many other clauses.
    listed = values.one_or_many(options.get("filter") or [], "filter", _FILTERS_MAX)
    filters = [*map(compile_, listed), *leaves.alias_filters]
    if (field := leaves.fields.get(name)) is None:
        return NONE
    if field.type != "vector":
        raise misfit(f"[knn] needs a vector field, but [{name}] is [{field.mapping['type']}]")
    own = vector_options(field.mapping)
    if len(vector) != own["dimensions"]:
        raise misfit(
            f"the vector has {len(vector)} dimensions, but [{name}] has {own['dimensions']}"
        )
    compiled = {"field": field.position, "vector": vector, "count": count, "candidates": candidates}
    if filters:
        compiled["filter"] = boolean({"filter": filters})
    if options.get("similarity") is not None:
        bound = float(values.number(options["similarity"], "similarity"))
        compiled["min_score"] = _least_score(own["similarity"], bound)
    return {"type": "nearest", **compiled}

"""The type `cross_fields` of `multi_match`: each word may be in any of the fields.

Only fields with the same analyzer split a text alike, so each such group is a query of its own.
"""

from phantomdb.server.search import values
from phantomdb.server.search.errors import illegal
from phantomdb.server.search.query.blending import Term
from phantomdb.server.search.query.leaves import (
    CLAUSES_MAX,
    NONE,
    Leaves,
    best,
    boolean,
    boosted,
    checked_text,
    leniently,
)
from phantomdb.server.search.values import Json


def groups_of(leaves: Leaves, boosts: dict[str, float], options: Json) -> list[dict[str, float]]:
    """Split the fields, with their boosts, by their analyzers."""
    if options.get("fuzziness") is not None:
        raise illegal("[fuzziness] cannot be used with the type [cross_fields]")
    if options.get("analyzer") is not None:
        return [boosts] if boosts else []
    groups: dict[object, dict[str, float]] = {}
    for name, boost in boosts.items():
        field = leaves.fields.get(name)
        analyzer = leaves.analyzer_of(name, options) or (field and field.normalizer)
        groups.setdefault(analyzer, {})[name] = boost
    return list(groups.values())


def compile_group(leaves: Leaves, boosts: dict[str, float], options: Json) -> Json:
    """Match the words of a text in one such group."""
    text = checked_text(options["query"])
    analyzer = next(filter(None, (leaves.analyzer_of(boost, options) for boost in boosts)), None)
    words = analyzer.words(text, CLAUSES_MAX + 1, "cross_fields") if analyzer else [[text]]
    leaves.count(len(boosts) * sum(map(len, words)))
    queries = [_in_any_field(leaves, word, boosts, options) for word in words]
    if len(queries) <= 1:
        return queries[0] if queries else NONE
    operator = values.choice(options.get("operator", "or"), "operator", ("or", "and"))
    occur = "must" if operator == "and" else "should"
    return boolean({occur: queries}, options.get("minimum_should_match"))


def _in_any_field(
    leaves: Leaves, spellings: list[str], boosts: dict[str, float], options: Json
) -> Json:
    terms: dict[Term, float] = {}
    others = []
    for name, boost in boosts.items():
        for text in spellings:
            query = leniently(options, leaves.equal, name, text)
            if query["type"] == "term":
                terms[Term(_level_of(leaves, name), query["field"], query["value"])] = boost
            else:
                others.append(boosted(query, boost))
    blended = [boosted(query, terms[term]) for term, query in leaves.blends.add(terms).items()]
    tie = options.get("tie_breaker", 0)
    return best([*others, best(blended, tie)], tie) if others else best(blended, tie)


def _level_of(leaves: Leaves, name: str) -> int:
    """Return the level of the innermost nested object above a field."""
    levels = leaves.definition.levels
    above = (path for path in levels if name.startswith(f"{path}."))
    return levels.get(max(above, key=len, default=""), 0)

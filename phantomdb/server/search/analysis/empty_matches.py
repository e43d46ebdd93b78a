"""Refuses the uses of `pattern_replace` whose result would differ from Java's.

Java also replaces an empty match right behind another match, and the core skips it. Stored terms
depend on that, so an existing index keeps its filters, and only new ones are checked.
"""

import re
from itertools import product

from phantomdb.core import search as core
from phantomdb.server.search import values
from phantomdb.server.search.errors import illegal, unsupported
from phantomdb.server.search.values import Json

#: A replacement that is empty for an empty match, and a pattern that has no other matches.
_ONLY_GROUPS = re.compile(r"(?:\$\{\w+\})*")
_ONLY_ANCHORS = re.compile(r"(?:\(\?\w+\)|[$^|()]|\\[AbBz])*")
#: One character of each class that an anchor can distinguish.
_NEIGHBOURS = "a \n"
_MARK = "found"


def check_replacements(spec: Json) -> None:
    """Raise a 400 if a valid analyzer could skip an empty match for which it has to insert text."""
    of_terms = (step["stages"][0][0]["edit"] for step in spec["filters"] if step.get("can_expand"))
    for edit in (*spec["char_filters"], *of_terms):
        if edit["type"] != "replace" or _ONLY_GROUPS.fullmatch(edit["replacement"]):
            continue
        pattern = edit["pattern"]
        if not _ONLY_ANCHORS.fullmatch(pattern) and any(
            _fits(pattern, length) for length in (0, 1)
        ):
            raise unsupported(
                "[pattern_replace] that inserts text for an empty match behind another match",
                "write + for *, or begin the pattern with ^",
            )


def _fits(pattern: str, following: int) -> bool:
    """Whether a pattern can be empty behind a character, with so many before the text's end."""
    # The line break ends any comment in the pattern, and `(?x)` makes the core ignore it.
    enclosed = f"\\A(?s:.)(?:{pattern}(?x)\n)(?s:.){{{following}}}\\z"
    edit = {"type": "replace", "pattern": enclosed, "replacement": _MARK}
    spec = {"char_filters": [edit], "tokenizer": {"type": "keyword"}}
    try:
        probe = core.Analyzer(values.dumps(spec).decode())
    except ValueError:
        raise illegal("the [pattern] of a [pattern_replace] is too complex") from None
    texts = map("".join, product(_NEIGHBOURS, repeat=1 + following))
    return any(probe.tokens(text, 1)[0].term == _MARK for text in texts)

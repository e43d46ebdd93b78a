"""Jacques Savoy's light stemmers, and German's spelling variants, as rules for the core.

The rules of a filter apply in order, each to the result of the one before. A rule has a pattern,
its replacement, and the fewest characters of a word that it applies to. The match of a *final* rule
skips the rest of its stage.
"""

from phantomdb.server.search.values import Json


def rule(pattern: str, replacement: str = "", length_min: int = 0) -> Json:
    """Return a rule that replaces all matches."""
    edit = {"type": "replace", "pattern": pattern, "replacement": replacement}
    return {"edit": edit, "length_min": length_min, "is_final": False}


def rewrites(
    *stages: list[Json], length_min: int = 0, is_stemmer: bool = True, can_expand: bool = False
) -> Json:
    """Return the filter of some stages, which leaves words below `length_min` alone."""
    own = {"length_min": length_min, "is_stemmer": is_stemmer, "can_expand": can_expand}
    return {"type": "rewrites", "stages": stages, **own}


def _plain(length_min: int = 0, /, **marked: str) -> Json:
    """Return the rule that replaces marked letters, which are given by their plain forms."""
    table = {letter: plain for plain, letters in marked.items() for letter in letters}
    edit = {"type": "table", "pattern": f"[{''.join(table)}]", "table": table}
    return rule("", length_min=length_min) | {"edit": edit}


def _endings(table: str) -> list[Json]:
    """Read entries of an ending, `>`, its replacement, `:` and a length. A `+` is not final."""
    rules = []
    for entry in table.split():
        change, _, length = entry.partition(":")
        old, _, new = change.partition(">")
        own = rule(f"(?:{old})$", new, int(length.rstrip("+") or 0))
        rules.append(own | {"is_final": not length.endswith("+")})
    return rules


_VOWELS = {"a": "àáâä", "o": "òóôö", "u": "ùúûü", "i": "ìíîï"}
_ROMANCE_VOWELS = _VOWELS | {"e": "èéêë"}

GERMAN_SPELLING = rewrites(
    [rule("([ao]|(?:^|[^aeiouqyäöü])u)e", "$1"), _plain(a="ä", o="ö", u="ü", ss="ß")],
    is_stemmer=False,
)

_FRENCH_SUFFIXES = """
    issement>ir:10 issant>ir:9 ivement>if:8 ement>e:7 ficatrice>fier:12 ficateur>fier:11
    catrice>quer:10 cateur>quer:9 atrice>er:9 ateur>er:8 trice>teur:7+ ième>:6 teuse>ter:8
    teur>ter:7 euse>eu:6 ère>er:9 ive>if:8 ([fm]o)lle>${1}u nnelle>n:10 nnel>n:10 ète>et:5+
    ique>:9+ esse>e:9 inage>in:8 (...u)alisation>${1}el isation|isateur>:10 ation|ition>:9"""
_PORTUGUESE_PLURALS = """
    ([rslz])es>$1:5 ns>m:4 [eé]is>el:5 ais>al:5 óis>ol:5 is>il:5 [õã]es>ão:4 mente>:7 s>:4"""
_PORTUGUESE_FEMININES = """
    (inh|iac|eir)a>${1}o:8 (os|ic|id|ad|iv|am)a>${1}o:7 ona>ão:7 ora>or:7 esa>ês:7 na>no:7"""
_PORTUGUESE_LETTERS = _ROMANCE_VOWELS | {"a": "àáâäã", "o": "òóôöõ", "c": "ç"}
_DOUBLES = rule("", length_min=5) | {"edit": {"type": "squeeze", "pattern": r"\p{L}{2,}"}}

#: The filter of each language.
LIGHT: dict[str, Json] = {
    "german": rewrites(
        [_plain(**_VOWELS)],
        _endings("ern>:6 e[mnrs]>:5 e>:4 ([bdfghklmnt])s>$1:4"),
        _endings("est>:6 e[rn]>:5 ([bdfghklmnt])st>$1:5"),
    ),
    "spanish": rewrites(
        [_plain(**_ROMANCE_VOWELS)], _endings("eses>es ces>z [oae]s?>"), length_min=5
    ),
    "italian": rewrites([_plain(**_ROMANCE_VOWELS)], _endings("[ih]?[ei]|i?[ao]>"), length_min=6),
    "french": rewrites(
        _endings("([^e]a)ux>${1}l:6 x>:6"),
        _endings(f"x>:4+ s>:4+ {_FRENCH_SUFFIXES}"),
        [_plain(5, a="àáâ", o="ô", e="èéê", u="ùû", i="î", c="ç"), _DOUBLES],
        _endings("ie>:5+ e?r|e>:5"),
    ),
    "portuguese": rewrites(
        _endings(_PORTUGUESE_PLURALS),
        _endings(_PORTUGUESE_FEMININES),
        _endings("[eao]>:5"),
        [_plain(**_PORTUGUESE_LETTERS)],
        length_min=4,
    ),
}

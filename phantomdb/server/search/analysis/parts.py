"""The tokenizers, token filters and character filters, by their types in Elasticsearch."""

import re
from collections.abc import Callable
from html.entities import name2codepoint

from phantomdb.server.search import values
from phantomdb.server.search.analysis.light_stemmers import GERMAN_SPELLING, LIGHT, rewrites, rule
from phantomdb.server.search.analysis.options import WORDS_MAX, AnalysisOptions, literal
from phantomdb.server.search.errors import illegal, unsupported
from phantomdb.server.search.values import Json

GRAM_LENGTH_MAX = 255
SHINGLE_WORDS_MAX = 16
#: Returns the core's steps for a part. A tokenizer may be followed by filters of its own.
type StepBuilder = Callable[[AnalysisOptions], list[Json]]

LOWERCASE: Json = {"type": "lowercase"}
#: The languages for which Lucene uses Snowball's stemmer, and the languages with stop words.
_STEMMED = "danish english finnish french german hungarian italian norwegian portuguese romanian"
_SNOWBALL = (*_STEMMED.split(), "russian", "spanish", "swedish", "turkish")
_STOPPED = (*(name for name in _SNOWBALL if name not in ("romanian", "turkish")), "dutch")
_CHARACTERS = {
    "letter": r"\p{L}",
    "digit": r"\p{Nd}",
    "whitespace": r"\s",
    "punctuation": r"\p{P}",
    "symbol": r"\p{S}",
}
_ESCAPE = re.compile(r"\\(u[0-9a-fA-F]{4}|.)", re.DOTALL)
_ESCAPED = {"n": "\n", "t": "\t", "r": "\r", "b": "\b", "f": "\f"}
_REFERENCE = re.compile(r"\\(.)|\$([0-9]+)|\$(\{\w+\})|\$", re.DOTALL)
_SYNONYM = re.compile(r"(?:[^,\\]|\\.)+", re.DOTALL)
_INLINE_TAGS = (
    "a|abbr|acronym|b|basefont|bdo|big|cite|code|dfn|em|font|i|img|input|kbd|label|q|s|samp|select"
    "|small|span|strike|strong|sub|sup|textarea|tt|u|var"
)
_ATTRIBUTES = r"""(?:[\s/](?:"[^"]*"|'[^']*'|[^<>"'])*)?>"""


def _unescaped(text: str) -> str:
    def character(found: re.Match[str]) -> str:
        if len(found[1]) == 1:
            return _ESCAPED.get(found[1], found[1])
        return chr(int(found[1][1:], 16)).encode(errors="replace").decode()

    return _ESCAPE.sub(character, text)


def _limited(kind: str, *filters: Json) -> StepBuilder:
    def read(options: AnalysisOptions) -> list[Json]:
        most = options.integer("max_token_length", 255, 1, 1 << 20)
        return [{"type": kind, "length_max": most}, *filters]

    return read


def _grams(options: AnalysisOptions, *, is_edge: bool) -> Json:
    least = options.integer("min_gram", 1, 1, GRAM_LENGTH_MAX)
    most = options.integer("max_gram", 2, least, GRAM_LENGTH_MAX)
    values.choice(options.get("side", "front"), "side", ["front"])
    return {"min": least, "max": most, "is_edge": is_edge}


def _gram_tokenizer(options: AnalysisOptions, *, is_edge: bool) -> list[Json]:
    known = _CHARACTERS | {"custom": literal(options.text("custom_token_chars", ""))}
    own = "".join(
        known[values.choice(name, "token_chars", known)] for name in options.texts("token_chars")
    )
    words = f"[{own}]+" if own else "(?s).+"
    return [{"type": "grams", "words": words, "grams": _grams(options, is_edge=is_edge)}]


def _pattern(options: AnalysisOptions) -> list[Json]:
    group = options.integer("group", -1, -1, 1_000)
    own = {"pattern": options.pattern(r"\W+"), "group": None if group < 0 else group}
    return [{"type": "pattern", **own}]


def _char_group(options: AnalysisOptions) -> list[Json]:
    given = [_unescaped(text) for text in options.texts("tokenize_on_chars")]
    own = "".join(
        literal(name) if len(name) == 1 else _CHARACTERS[values.choice(name, "chars", _CHARACTERS)]
        for name in given
    )
    return [{"type": "pattern", "pattern": f"[{own}]"} if own else {"type": "keyword"}]


def _path(options: AnalysisOptions) -> list[Json]:
    if len(delimiter := options.text("delimiter", "/")) != 1:
        raise illegal("[delimiter] must be one character")
    return [{"type": "path", "delimiter": delimiter}]


TOKENIZERS: dict[str, StepBuilder] = {
    "standard": _limited("standard"),
    "letter": _limited("letter"),
    "lowercase": _limited("letter", LOWERCASE),
    "whitespace": _limited("whitespace"),
    "keyword": lambda _: [{"type": "keyword"}],
    "ngram": lambda options: _gram_tokenizer(options, is_edge=False),
    "edge_ngram": lambda options: _gram_tokenizer(options, is_edge=True),
    "pattern": _pattern,
    "char_group": _char_group,
    "path_hierarchy": _path,
}


def _words(words: list[str], *, ignores_case: bool) -> Json:
    return {
        "all": [word.lower() if ignores_case else word for word in words],
        "ignores_case": ignores_case,
    }


def stop_words(options: AnalysisOptions, default: str) -> list[Json]:
    """Return the filters for `stopwords`: words, and lists such as `_english_`."""
    given, filters = options.texts("stopwords", [default]), []
    ignores_case = options.flag("ignore_case")
    lists = [word for word in given if re.fullmatch(r"_[a-z]+_", word)]
    for name in lists:
        if name != "_none_":
            language = values.choice(name.strip("_"), "stopwords", _STOPPED).title()
            own = {"language": language, "ignores_case": ignores_case}
            filters.append({"type": "stop_language", **own})
    if words := [word for word in given if word not in lists]:
        filters.append({"type": "stop", "words": _words(words, ignores_case=ignores_case)})
    return filters


def protected(words: list[str], *, ignores_case: bool = False) -> list[Json]:
    """Return the filter that keeps stemmers from some words."""
    return [{"type": "protect", "words": _words(words, ignores_case=ignores_case)}] * bool(words)


def snowball(language: str) -> list[Json]:
    """Return the Snowball stemmer of a language."""
    return [
        {"type": "snowball", "language": values.choice(language, "language", _SNOWBALL).title()}
    ]


def _stemmer(options: AnalysisOptions) -> list[Json]:
    match options.text("language", options.text("name", "porter")).lower():
        case "english" | "porter":
            return [{"type": "porter"}]
        case "possessive_english":
            return [{"type": "possessive"}]
        case "porter2":
            return snowball("english")
        case language if language in _SNOWBALL:
            return snowball(language)
        case name if name.removeprefix("light_") in LIGHT:
            return [LIGHT[name.removeprefix("light_")]]
        case language:
            raise unsupported(f"the stemmer [{values.shown(language)}]")


def _gram_filter(options: AnalysisOptions, *, is_edge: bool) -> list[Json]:
    own = {"grams": _grams(options, is_edge=is_edge)}
    return [{"type": "grams", "keeps_original": options.flag("preserve_original"), **own}]


def _synonyms(options: AnalysisOptions) -> list[Json]:
    """Read Solr's format: `a, b` makes words equal, and `a, b => c` replaces them."""
    if (given := options.get("synonyms")) is None:
        raise illegal(f"[{options.name}] requires [synonyms]; files and sets are not supported")
    values.choice(options.get("format", "solr"), "format", ["solr"])
    options.flag("updateable")
    expands, rules = options.flag("expand", default=True), []
    texts = (
        values.text(rule, "synonyms") for rule in values.one_or_many(given, "synonyms", WORDS_MAX)
    )
    for line in (line.strip() for text in texts for line in text.splitlines()):
        if line and not line.startswith("#"):
            first, *rest = (
                [_ESCAPE.sub(r"\1", synonym.strip()) for synonym in _SYNONYM.findall(side)]
                for side in line.split("=>")
            )
            if len(rest) > 1:
                raise illegal(f"the synonym rule [{values.shown(line)}] has more than one =>")
            rules.append([first, rest[0] if rest else first if expands else first[:1]])
    return [{"type": "synonyms", "rules": rules, "is_lenient": options.flag("lenient")}]


def _elision(options: AnalysisOptions) -> list[Json]:
    french = ("l", "m", "t", "qu", "n", "s", "j", "d", "c", "jusqu", "quoiqu", "lorsqu", "puisqu")
    ignores_case = options.flag("articles_case", default=options.get("articles") is None)
    articles = _words(options.texts("articles", french), ignores_case=ignores_case)
    return [{"type": "elision", "articles": articles}]


def _shingles(options: AnalysisOptions) -> list[Json]:
    least = options.integer("min_shingle_size", 2, 2, SHINGLE_WORDS_MAX)
    separator, filler = options.text("token_separator", " "), options.text("filler_token", "_")
    if max(len(separator), len(filler)) > GRAM_LENGTH_MAX:
        raise illegal(f"a shingle's separator or filler has at most {GRAM_LENGTH_MAX} characters")
    own = {
        "min": least,
        "max": options.integer("max_shingle_size", 2, least, SHINGLE_WORDS_MAX),
        "keeps_words": options.flag("output_unigrams", default=True),
        "keeps_few_words": options.flag("output_unigrams_if_no_shingles"),
    }
    return [{"type": "shingles", "separator": separator, "filler": filler, **own}]


def _replace_in_terms(options: AnalysisOptions) -> list[Json]:
    values.choice(options.get("all", default=True), "all", ["true"])
    [edit] = _pattern_replace(options)
    return [
        rewrites([rule(edit["pattern"], edit["replacement"])], is_stemmer=False, can_expand=True)
    ]


def _plain(kind: str) -> StepBuilder:
    return lambda _: [{"type": kind}]


FILTERS: dict[str, StepBuilder] = {
    **{name: _plain(name) for name in ("lowercase", "uppercase", "trim", "reverse", "unique")},
    "porter_stem": _plain("porter"),
    "asciifolding": lambda options: [
        {"type": "fold", "keeps_original": options.flag("preserve_original")}
    ],
    "stop": lambda options: stop_words(options, "_english_"),
    "stemmer": _stemmer,
    "snowball": lambda options: snowball(options.text("language", options.text("name", "English"))),
    "keyword_marker": lambda options: protected(
        options.texts("keywords"), ignores_case=options.flag("ignore_case")
    ),
    "ngram": lambda options: _gram_filter(options, is_edge=False),
    "edge_ngram": lambda options: _gram_filter(options, is_edge=True),
    "synonym": _synonyms,
    "synonym_graph": _synonyms,
    "elision": _elision,
    "shingle": _shingles,
    "pattern_replace": _replace_in_terms,
    "german_normalization": lambda _: [GERMAN_SPELLING],
    "length": lambda options: [
        {
            "type": "length",
            "min": options.integer("min", 0),
            "max": options.integer("max", values.INT_MAX),
        }
    ],
    "truncate": lambda options: [{"type": "truncate", "length": options.integer("length", 10, 1)}],
}


def _replace(pattern: str, replacement: str) -> Json:
    return {"type": "replace", "pattern": pattern, "replacement": replacement}


def _html_strip(_options: AnalysisOptions) -> list[Json]:
    entities = {f"&{name};": chr(code) for name, code in name2codepoint.items()}
    return [
        _replace(r"(?s)<!--.*?(?:-->|\z)|<[!?][^<>]*>", ""),
        _replace(r"(?is)<script[\s>].*?(?:</script\s*>|\z)|<style[\s>].*?(?:</style\s*>|\z)", "\n"),
        _replace(rf"(?i)</?(?:{_INLINE_TAGS}){_ATTRIBUTES}", ""),
        _replace(rf"</?[A-Za-z][A-Za-z0-9:-]*{_ATTRIBUTES}", "\n"),
        {"type": "code_points", "pattern": "&#(?:[0-9]{1,7}|[xX][0-9a-fA-F]{1,6});"},
        {
            "type": "table",
            "pattern": "&[A-Za-z0-9]{2,8};",
            "table": entities | {"&apos;": "'", "&nbsp;": " "},
        },
    ]


def _mapping(options: AnalysisOptions) -> list[Json]:
    table = {}
    for given in options.texts("mappings"):
        old, arrow, new = given.rpartition("=>")
        if not arrow or not old.strip():
            raise illegal(f"Invalid mapping rule [{values.shown(given)}]")
        table[_unescaped(old.strip())] = _unescaped(new.strip())
    if not table:
        raise illegal(f"[{options.name}] requires [mappings]")
    pattern = "|".join(map(literal, sorted(table, key=len, reverse=True)))
    return [{"type": "table", "pattern": pattern, "table": table}]


def _pattern_replace(options: AnalysisOptions) -> list[Json]:
    def reference(found: re.Match[str]) -> str:
        if found[2] or found[3]:
            return f"${{{found[2]}}}" if found[2] else f"${found[3]}"
        return (found[1] or "$").replace("$", "$$")

    return [_replace(options.pattern(), _REFERENCE.sub(reference, options.text("replacement", "")))]


CHAR_FILTERS: dict[str, StepBuilder] = {
    "html_strip": _html_strip,
    "mapping": _mapping,
    "pattern_replace": _pattern_replace,
}

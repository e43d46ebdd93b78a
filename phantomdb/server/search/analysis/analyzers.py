"""The analyzers and normalizers of an index: defined in its settings, or built in."""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from functools import cached_property, lru_cache

from phantomdb.core import search as core
from phantomdb.server.search import values
from phantomdb.server.search.analysis import parts
from phantomdb.server.search.analysis.empty_matches import check_replacements
from phantomdb.server.search.analysis.light_stemmers import GERMAN_SPELLING, LIGHT
from phantomdb.server.search.analysis.options import AnalysisOptions
from phantomdb.server.search.analysis.parts import LOWERCASE
from phantomdb.server.search.errors import illegal, unsupported
from phantomdb.server.search.values import Json

#: The core knows these by their names.
CORE_NAMES = ("standard", "simple", "whitespace", "keyword", "english")
#: The limits on the definitions of one kind, on the steps of an analyzer, and on all their JSON.
DEFINITIONS_MAX = 100
STEPS_MAX = 32
SPECS_BYTES_MAX = 512 << 10
_PARTS = {"tokenizer": parts.TOKENIZERS, "filter": parts.FILTERS, "char_filter": parts.CHAR_FILTERS}
_KINDS = (*_PARTS, "analyzer", "normalizer")
#: The filters that work on single characters. They also apply to prefixes, patterns and bounds.
_NORMALIZING = ("lowercase", "uppercase", "fold", "elision", "trim")
_KEYWORD = {"type": "keyword"}
_ITALIAN_ARTICLES = "c,l,all,dall,dell,nell,sull,coll,pell,gl,agl,dagl,degl,negl,sugl,un,m,t,s,v,d"


def _is_normalizing(step: Json) -> bool:
    return step["type"] in _NORMALIZING or step == GERMAN_SPELLING


@dataclass(frozen=True, eq=False)
class Analyzer:
    """An analyzer. `for_core` is what a request calls it: its name, or else its `spec`."""

    spec: Json
    for_core: object
    name: str = ""
    #: The `AnalysisOptions.patterns` of all its parts, for error messages.
    patterns: Mapping[str, str] = field(default_factory=dict)

    @cached_property
    def _core(self) -> core.Analyzer:
        try:
            return core.Analyzer(values.dumps(self.spec).decode())
        except ValueError as error:
            # The core does not report which part is invalid.
            for translation, written in self.patterns.items():
                _check_pattern(translation, written)
            raise illegal(str(error)) from None

    def tokens(self, text: str, most: int) -> list[core.Token]:
        """Return the first tokens of a text. Raises a 400 if it has far too many."""
        try:
            return self._core.tokens(text, most)
        except ValueError as error:
            raise illegal(str(error)) from None

    def words(self, text: str, most: int, subject: str) -> list[list[str]]:
        """Return those terms by position, for a `subject` that matches each position by itself."""
        tokens = self.tokens(text, most)
        words: dict[int, list[str]] = {}
        for token in tokens:
            words.setdefault(token.position, []).append(token.term)
        if any(step["type"] == "synonyms" for step in self.spec["filters"]):
            places = {(token.position, token.start, token.end) for token in tokens}
            if not len(words) == len(places) == len({place[1:] for place in places}):
                raise unsupported(f"[{subject}] with a synonym of several words")
        return list(words.values())

    @cached_property
    def _normalizer(self) -> Analyzer:
        filters = [step for step in self.spec["filters"] if _is_normalizing(step)]
        return Analyzer(self.spec | {"tokenizer": _KEYWORD, "filters": filters}, None)

    def normalize(self, text: str) -> str:
        """Normalize a text's characters as for a term, without splitting the text."""
        return self._normalizer.tokens(text, 1)[0].term

    @property
    def splits(self) -> bool:
        """Whether it can make several words of a text."""
        return bool(self.spec["tokenizer"] != _KEYWORD)


def _spec(steps: list[Json], char_filters: list[Json] | None = None) -> Json:
    return {"char_filters": char_filters or [], "tokenizer": steps[0], "filters": steps[1:]}


def _check_pattern(translation: str, written: str) -> None:
    edit = {"type": "replace", "pattern": translation, "replacement": ""}
    try:
        core.Analyzer(values.dumps(_spec([_KEYWORD], [edit])).decode())
    except ValueError:
        raise illegal(f"invalid or unsupported regular expression [{written}]") from None


def _split(tokenizer: str, options: AnalysisOptions | None = None) -> list[Json]:
    return parts.TOKENIZERS[tokenizer](options or AnalysisOptions(tokenizer, {}))


def _before_lowercase(language: str) -> list[Json]:
    match language:
        case "english":
            return [{"type": "possessive"}]
        case "french":
            return parts.FILTERS["elision"](AnalysisOptions(language, {}))
        case "italian":
            given = {"articles": _ITALIAN_ARTICLES, "articles_case": True}
            return parts.FILTERS["elision"](AnalysisOptions(language, given))
        case _:
            return []


def _language(name: str) -> Callable[[AnalysisOptions], list[Json]]:
    def read(options: AnalysisOptions) -> list[Json]:
        stemmer = {"type": "porter"} if name == "english" else LIGHT.get(name)
        return [
            *_split("standard"),
            *_before_lowercase(name),
            LOWERCASE,
            *parts.stop_words(options, f"_{name}_"),
            *parts.protected(options.texts("stem_exclusion")),
            *[GERMAN_SPELLING] * (name == "german"),
            *([stemmer] if stemmer else parts.snowball(name)),
        ]

    return read


def _snowball(options: AnalysisOptions) -> list[Json]:
    language = options.text("language", "English").lower()
    has_stop_words = language in ("english", "french", "german")
    return [
        *_split("standard"),
        *[{"type": "possessive"}] * (language == "english"),
        LOWERCASE,
        *parts.stop_words(options, f"_{language}_" if has_stop_words else "_none_"),
        *parts.snowball(language),
    ]


def _pattern(options: AnalysisOptions) -> list[Json]:
    lowercase = [LOWERCASE] * options.flag("lowercase", default=True)
    return [*_split("pattern", options), *lowercase, *parts.stop_words(options, "_none_")]


_ANALYZERS: dict[str, Callable[[AnalysisOptions], list[Json]]] = {
    "standard": lambda options: [
        *_split("standard", options),
        LOWERCASE,
        *parts.stop_words(options, "_none_"),
    ],
    "simple": lambda _: _split("lowercase"),
    "whitespace": lambda _: _split("whitespace"),
    "keyword": lambda _: _split("keyword"),
    "stop": lambda options: [*_split("lowercase"), *parts.stop_words(options, "_english_")],
    "pattern": _pattern,
    "snowball": _snowball,
    **{name: _language(name) for name in LIGHT},
    **{
        name: _language(name)
        for name in ("english", "danish", "finnish", "hungarian", "norwegian", "russian", "swedish")
    },
}


class Analysis:
    """The `analysis` settings of an index."""

    def __init__(self, settings: Json) -> None:
        """Take flat settings, such as `analysis.filter.short.type`. Raises a 400."""
        self._defined: dict[str, dict[str, Json]] = {kind: {} for kind in _KINDS}
        self._gram_gap = int(settings.get("max_ngram_diff", 1))
        self._shingle_gap = int(settings.get("max_shingle_diff", 3))
        self._analyzers: dict[str, Analyzer] = {}
        self._normalizers: dict[str, Analyzer] = {}
        for key, value in settings.items():
            if key.startswith("analysis."):
                kind, _, rest = key.removeprefix("analysis.").partition(".")
                name, _, option = rest.partition(".")
                own = self._defined[values.choice(kind, "analysis", _KINDS)]
                own.setdefault(name, {})[option] = value
                if len(own) > DEFINITIONS_MAX:
                    raise illegal(f"an index has at most {DEFINITIONS_MAX} of [analysis.{kind}]")

    def defines(self, analyzer: str) -> bool:
        """Whether the settings have an analyzer of this name."""
        return analyzer in self._defined["analyzer"]

    def specs(self, used: set[str]) -> Json:
        """Validate all definitions. Return the analyzers that the core needs for the `used`."""
        for kind in _PARTS:
            for name in self._defined[kind]:
                self._part(kind, name, {})
        for name in self._defined["normalizer"]:
            self.normalizer(name).tokens("", 0)
        specs, size_bytes = {}, 0
        for name in sorted(self._defined["analyzer"].keys() | used.difference(CORE_NAMES)):
            analyzer = self.analyzer(name)
            specs[name], size_bytes = analyzer.spec, size_bytes + len(values.dumps(analyzer.spec))
            if size_bytes > SPECS_BYTES_MAX:
                raise illegal(f"the analyzers of an index take at most {SPECS_BYTES_MAX} bytes")
            analyzer.tokens("", 0)
        return specs

    def check_new(self, stored: Iterable[Analysis]) -> None:
        """Raise a 400 for an analyzer that only an earlier release took, unless it is `stored`."""
        own = self.defined_specs()
        known = [spec for analysis in stored for spec in analysis.defined_specs()] if own else []
        for spec in own:
            if spec not in known:
                check_replacements(spec)

    def defined_specs(self) -> list[Json]:
        """Return the core's form of the analyzers and normalizers that it defines."""
        analyzers = map(self.analyzer, self._defined["analyzer"])
        return [
            analyzer.spec
            for analyzer in (*analyzers, *map(self.normalizer, self._defined["normalizer"]))
        ]

    def analyzer(self, name: str) -> Analyzer:
        """Return an analyzer, or raise a 400."""
        if name == "default" and not self.defines(name):
            name = "standard"
        if name not in self._analyzers:
            given = self._defined["analyzer"].get(name, {"type": name})
            kind = given.get("type", "custom" if "tokenizer" in given else "")
            options = AnalysisOptions(name, given)
            if kind == "custom" and self.defines(name):
                spec = self._chain(options, options.text("tokenizer"))
            elif isinstance(kind, str) and kind in _ANALYZERS:
                spec = _spec(_ANALYZERS[kind](options))
            else:
                raise illegal(f"unknown or unsupported analyzer [{values.shown(kind or name)}]")
            options.check_all_read()
            is_named = self.defines(name) or name in CORE_NAMES
            self._analyzers[name] = Analyzer(
                spec, name if is_named else spec, name, options.patterns
            )
        return self._analyzers[name]

    def normalizer(self, name: str) -> Analyzer:
        """Return a normalizer, or raise a 400."""
        if name not in self._normalizers:
            known = {"lowercase": {"filter": ["lowercase"]}} | self._defined["normalizer"]
            if name not in known:
                raise illegal(f"normalizer [{values.shown(name)}] not found")
            values.choice(known[name].get("type", "custom"), "type", ["custom"])
            options = AnalysisOptions(name, known[name])
            spec = self._chain(options, _KEYWORD)
            options.check_all_read()
            if any(
                not _is_normalizing(step) or step.get("keeps_original") for step in spec["filters"]
            ):
                raise illegal(f"the normalizer [{name}] may only have filters of single characters")
            self._normalizers[name] = Analyzer(spec, spec, patterns=options.patterns)
        return self._normalizers[name]

    def composed(self, given: Json) -> Analyzer:
        """Return the analyzer of a `tokenizer`, `filter` and `char_filter` in a request."""
        options = AnalysisOptions("analyzer", given)
        spec = self._chain(options, given.get("tokenizer", _KEYWORD))
        analyzer = Analyzer(spec, spec, patterns=options.patterns)
        analyzer.tokens("", 0)  # Validates its patterns.
        check_replacements(spec)
        return analyzer

    def _chain(self, options: AnalysisOptions, tokenizer: object) -> Json:
        def steps(kind: str) -> list[Json]:
            given = options.get(kind, [])
            listed = options.texts(kind) if isinstance(given, str) else given
            own = values.one_or_many(listed, kind, STEPS_MAX)
            return [step for part in own for step in self._part(kind, part, options.patterns)]

        splitting = self._part("tokenizer", tokenizer, options.patterns)
        spec = _spec([*splitting, *steps("filter")], steps("char_filter"))
        kinds = [step["type"] for step in spec["filters"]]
        if "shingles" in kinds and "synonyms" in kinds[kinds.index("shingles") :]:
            raise illegal("Token filter [shingle] cannot be used to parse synonyms")
        # The core would put a filler for each repeated word, and OpenSearch puts none.
        if "unique" in kinds and "shingles" in kinds[kinds.index("unique") :]:
            raise unsupported("the token filter [shingle] behind [unique]")
        return spec

    def _part(self, kind: str, given: object, patterns: dict[str, str]) -> list[Json]:
        """Return the steps of a part that is named, or defined in place. Adds to `patterns`."""
        name = kind if isinstance(given, dict) else values.text(given, kind)
        body = given if isinstance(given, dict) else self._defined[kind].get(name, {"type": name})
        of_type = values.text(values.required(body, "type", name), "type")
        of_type = {"nGram": "ngram", "edgeNGram": "edge_ngram"}.get(of_type, of_type)
        if of_type not in _PARTS[kind]:
            raise illegal(f"unknown or unsupported {kind} [{values.shown(of_type)}]")
        options = AnalysisOptions(name, body)
        steps = _PARTS[kind][of_type](options)
        patterns.update(options.patterns)
        options.check_all_read()
        if (
            of_type == "ngram"
            and steps[0]["grams"]["max"] - steps[0]["grams"]["min"] > self._gram_gap
        ):
            raise illegal(
                f"[max_gram] of [{name}] may exceed [min_gram] by at most {self._gram_gap}; "
                "raise the setting [index.max_ngram_diff]"
            )
        if of_type == "shingle":
            self._check_shingles(name, steps[0])
        return steps

    def _check_shingles(self, name: str, step: Json) -> None:
        if step["max"] - step["min"] + step["keeps_words"] > self._shingle_gap:
            raise illegal(
                f"the sizes of the shingles of [{name}] may differ by at most {self._shingle_gap}; "
                "raise the setting [index.max_shingle_diff]"
            )


def analysis_of(settings: Mapping[str, object]) -> Analysis:
    """Return the analysis of an index's settings. Indexes with equal ones share it."""
    names = "analysis.", "max_ngram_diff", "max_shingle_diff"
    own = {k: value for k, value in settings.items() if k.startswith(names)}
    return _parsed(values.dumps(own))


@lru_cache(maxsize=64)
def _parsed(settings: bytes) -> Analysis:
    return Analysis(values.loads(settings))

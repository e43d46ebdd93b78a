"""Drawn texts, documents and queries give PostgreSQL's tokens, matches, ranks and headlines."""

import hashlib
import os
import random
import subprocess

import psycopg
import pytest
from kit.sql.databases import fresh_database

SEED = int(os.environ.get("PHANTOM_SEED", "1"))
COUNT = int(os.environ.get("PHANTOM_TEXTS", "400"))
PIECES = [
    *("a", "ab", "com", "e", "E", "x", "é", "Жук", "1", "25", "\u0301", "²", " ", " ", "\n"),
    *".....---__@@//:+~&;#<>'\"=!?\\,",
    *("http://", "<a ", "</b>", "<!--", "-->", "<script>", "</script>", "&#x", ".org", "..", "/>"),
]
WORDS = [
    *("cat", "cats", "dog", "rats", "category", "the", "of", "running", "university", "12"),
    *("fat-cat", "<b>", "a.com/cat", "extraordinary,", "went.", "on"),
]
LEXEMES = ["cat", "dog", "rat", "cats"]


@pytest.fixture(scope="module")
def both(oracle, shared_node):
    with (
        fresh_database(oracle, "text_search") as theirs,
        fresh_database(shared_node.pg.port, "text_search") as ours,
    ):
        yield theirs, ours


@pytest.fixture
def draw():
    return random.Random(SEED)


def check(both, expression, cases):
    """Evaluate an expression over the texts `a`, `b` and `c` of each case, on both servers."""
    columns = [list(column) for column in zip(*cases, strict=True)]
    arrays, names = ", ".join(["%s::text[]"] * len(columns)), ", ".join("abc"[: len(columns)])
    sql = f"SELECT {expression} FROM unnest({arrays}) WITH ORDINALITY t ({names}, n) ORDER BY n"
    with both[0].connect() as theirs, both[1].connect() as ours:
        rows = [db.execute(sql, columns).fetchall() for db in (theirs, ours)]
    wrong = [it for it in zip(cases, *rows, strict=True) if it[1] != it[2]]
    shortest = sorted(wrong, key=lambda it: len(str(it)))[:5]
    assert not wrong, "\n".join([f"{len(wrong)} differ", *map(str, shortest)])


def text(draw, pieces, most, separator=""):
    return separator.join(draw.choices(pieces, k=draw.randint(0, most)))


def query(draw, words, depth=3):
    if depth == 0 or draw.random() < 0.3:
        return draw.choice(words) + draw.choice(["", "", "", "", ":*", ":A", ":BD"])
    if draw.random() < 0.2:
        return f"!({query(draw, words, depth - 1)})"
    operator = draw.choice(["&", "&", "|", "|", "<->", "<2>", "<0>"])
    return f"({query(draw, words, depth - 1)}) {operator} ({query(draw, words, depth - 1)})"


def vector(draw):
    def entry():
        positions = [f"{draw.randint(1, 12)}{draw.choice('ABCDD')}" for _ in range(3)]
        kept = ",".join(positions[: draw.choice([0, 1, 1, 1, 2, 2, 3, 3])])
        return draw.choice(LEXEMES) + (kept and f":{kept}")

    return " ".join(entry() for _ in range(draw.randint(0, 5)))


def test_the_parser_finds_postgresqls_tokens(both, draw):
    tokens = "ARRAY(SELECT tokid || ' ' || token FROM ts_parse('default', a))"
    texts = [text(draw, PIECES, 9) for _ in range(10 * COUNT)]
    # PostgreSQL drops an open tag if the text ends with an escaped character.
    check(both, tokens, [(it,) for it in texts if it[-2:-1] != "\\"])


def test_stop_words_leave_queries_as_in_postgresql(both, draw):
    words = ["cats", "the", "a", "fat-cat", "'rats of dogs'"]
    check(both, "to_tsquery(a)::text", [(query(draw, words),) for _ in range(COUNT)])


def test_any_text_is_a_web_search(both, draw):
    pieces = ["cats", "the", " or ", "OR", " ", " ", *"\"-!&|(<:*\\'"]
    cases = [(text(draw, pieces, 8),) for _ in range(2 * COUNT)]
    check(both, "websearch_to_tsquery(a)::text", cases)


def test_matches_are_postgresqls(both, draw):
    cases = [(vector(draw), query(draw, LEXEMES)) for _ in range(3 * COUNT)]
    check(both, "a::tsvector @@ b::tsquery, a::tsvector::text, b::tsquery::text", cases)


@pytest.mark.parametrize("function", ["ts_rank", "ts_rank_cd"])
def test_ranks_are_postgresqls_to_the_last_bit(both, draw, function):
    cases = [(vector(draw), query(draw, LEXEMES, 2), str(draw.randrange(64))) for _ in range(COUNT)]
    # PostgreSQL's sort decides which of `cat` and `cat:*` counts.
    cases = [it for it in cases if not ("*" in it[1] and any(it[1].count(w) > 1 for w in LEXEMES))]
    check(both, f"{function}(a::tsvector, b::tsquery, c::int)", cases)


def test_headlines_are_postgresqls(both, draw):
    def options():
        least = draw.randint(1, 5)
        lengths = f"MinWords={least}, MaxWords={least + draw.randint(1, 5)}"
        return lengths + draw.choice(
            ["", "", ", MaxFragments=2", ", HighlightAll=1", ", ShortWord=0"]
        )

    cases = [
        (text(draw, WORDS, 30, " "), query(draw, LEXEMES[:3], 2), options()) for _ in range(COUNT)
    ]
    check(both, "ts_headline(a, b::tsquery, c)", cases)


def test_similarities_of_trigrams_are_postgresqls(both, draw):
    for database in both:
        with database.connect() as db:
            db.execute("CREATE EXTENSION pg_trgm")
    cases = [(text(draw, "abé ", 8), text(draw, "abcé ", 25)) for _ in range(COUNT)]
    measures = "similarity(a, b), word_similarity(a, b), strict_word_similarity(a, b)"
    check(both, measures, cases)


def test_vectors_that_postgresql_has_stemmed_match_after_a_restore(both):
    with both[0].connect() as db:
        words = "to_tsvector('university organization emergency')"
        db.execute(f"CREATE TABLE stemmed AS SELECT {words} AS words")
        db.execute("CREATE INDEX ON stemmed USING gin (words)")
    run = {"capture_output": True, "timeout": 60}
    dump = subprocess.run(["pg_dump", "-t", "stemmed", both[0].url], check=True, **run).stdout
    subprocess.run(
        ["psql", "-X", "-v", "ON_ERROR_STOP=1", both[1].url], input=dump, check=True, **run
    )
    with both[1].connect() as db:
        for word in ("university", "organization", "emergency"):
            assert db.execute("SELECT FROM stemmed WHERE words @@ to_tsquery(%s)", [word]).rowcount


ENDINGS = ["", "s", "es", "ing", "ly", "ation", "en", "er", "ement", "ando", "ами", "lar", "ος"]
#: Digests of what version 1 of the items makes of texts. Indexes store that, so a change needs a
#: new version, and the old one must stay. A newer Unicode in Rust's library can cause one too.
FROZEN = {
    "characters": "20940c2287ff759d",
    "tokens": "007eee0b7cc52817",
    "stems": "e1edaaced5b6fef1",
}


def test_the_lexemes_and_trigrams_of_texts_never_change(both):
    draw = random.Random(1)
    roots = ["organ", "the", "nation", "häus", "cant", "книг", "ev", "λόγ", "كتاب", "மரம்"]
    inputs = {
        "characters": [chr(n) + "a" for n in range(1, 0x2_0000) if not 0xD800 <= n < 0xE000],
        "tokens": [text(draw, PIECES, 9) for _ in range(2000)],
        "stems": [" ".join(root + ending for root in roots for ending in ENDINGS)],
    }
    sql = """
        SELECT to_tsvector(c.oid::regconfig, t)::text || show_trgm(t)::text
        FROM unnest(%s::text[]) WITH ORDINALITY u (t, n), pg_ts_config c
        WHERE %s OR cfgname = 'simple' ORDER BY c.oid, n"""
    found = {}
    with both[1].connect() as db:
        for name, texts in inputs.items():
            joined = [" ".join(texts[at : at + 100]) for at in range(0, len(texts), 100)]
            rows = db.execute(sql, [joined, name == "stems"]).fetchall()
            found[name] = hashlib.sha256("".join(it for (it,) in rows).encode()).hexdigest()[:16]
    assert found == FROZEN


def test_every_language_has_postgresqls_stems(both):
    roots = ["aiguë", "canoë", "naïv", "pašša", "ёлк", "organ", "häus", "λόγ", "كتاب", "மரம்"]
    with both[1].connect() as db:
        names = db.execute("SELECT cfgname FROM pg_ts_config").fetchall()
    cases = [(name, root + ending) for (name,) in names for root in roots for ending in ENDINGS]
    check(both, "to_tsvector(a::regconfig, b)::text", cases)


def test_the_deepest_query_runs_and_a_deeper_one_is_refused(both):
    def words(count):
        return f"(SELECT string_agg('w' || n, ' ') FROM generate_series(1, {count}) n)"

    with both[1].connect() as db:
        deepest = f"(SELECT to_tsvector(t) v, phraseto_tsquery(t) q FROM {words(1001)} w (t)) w"
        found = db.execute(
            f"SELECT v @@ q, q::text::tsquery = q, querytree(q) <> '' FROM {deepest}"
        )
        assert found.fetchone() == (True, True, True)
        for deeper in (f"plainto_tsquery({words(1002)})", "(repeat('!', 100000) || 'a')::tsquery"):
            with pytest.raises(psycopg.errors.StatementTooComplex):
                db.execute(f"SELECT {deeper}")

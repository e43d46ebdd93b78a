"""Draws rows for inverted indexes, and conditions on them, from a few words so that many match."""

import json
import random

from psycopg import sql

#: Items are cut at 256 bytes, so the long words differ only beyond that.
WORDS = ["red", "reds", "Green", "größe", "a", "12", "", "x" * 300, "x" * 300 + "y", "blue sky"]
COLUMNS = "id int, tenant int, doc jsonb, tags text[], title text, n numeric"
INDEXES = {
    "jsonb": "gin (doc)",
    "paths": "gin (doc jsonb_path_ops)",
    "array": "gin (tags)",
    "trigrams": "gin (title gin_trgm_ops)",
    "gist": "gist (lower(title) gist_trgm_ops)",
    "lexemes": "gin (to_tsvector('english', title))",
    "hash": "hash (title)",
    "brin": "brin (n, tenant)",
    "several": "gin (tenant, tags, doc, title gin_trgm_ops)",
    "partial": "gin ((doc -> 'red'), tags) WHERE n > 1",
}
#: A row with more items than a value may have entries.
OVERFLOWING = """
    SELECT 0, 0, jsonb_object_agg(n, n) || '{"red": ["a"]}', array_agg(n::text) || '{red}',
        'red', 2 FROM generate_series(1, 10001) n"""


def _literal(value) -> str:
    return sql.Literal(value).as_string()


class Documents:
    """Draws values and conditions as SQL."""

    def __init__(self, seed: int) -> None:
        self.random = random.Random(seed)

    def _some(self, draw, most=3):
        return [draw() for _ in range(self.random.randint(0, most))]

    def _word(self):
        return self.random.choice(WORDS)

    def _json(self, depth):
        kind = self.random.randrange(4 if depth else 2)
        if kind < 2:
            return self._word() if kind else self.random.choice([1, 1.0, 12, True, None])
        if kind == 2:
            return self._some(lambda: self._json(depth - 1))
        return dict(self._some(lambda: (self._word(), self._json(depth - 1))))

    def doc(self, depth=2) -> str:
        return _literal(json.dumps(self._json(depth))) + "::jsonb"

    def tags(self, most=3) -> str:
        words = self._some(lambda: self.random.choice([*WORDS, None]), most)
        return f"ARRAY[{', '.join(map(_literal, words))}]::text[]"

    def title(self) -> str:
        return _literal(self.random.choice([" ", "-", ""]).join(self._some(self._word)))

    def number(self) -> str:
        return self.random.choice(["-1", "0", "1", "1.00", "2.5", "7", "1e300"])

    def row(self, key: int) -> str:
        values = [self.doc(), self.tags(), self.title(), self.number()]
        values = [value if self.random.random() < 0.9 else "NULL" for value in values]
        return f"({key}, {self.random.randrange(4)}, {', '.join(values)})"

    def _pattern(self) -> str:
        pieces = ["%", "%", "_", " ", "\\-", "re", "red", "eds", "green", "ÖßE", "xxx", "sky"]
        return _literal("".join(self._some(lambda: self.random.choice(pieces), 4)))

    def _query(self) -> str:
        words = ["red", "gre:*", "!red", "größe", "a", "12", "sky", "x" * 300, "x" * 299 + ":*"]
        pick = self.random.choice
        more = self._some(lambda: f"{pick(['&', '|', '<->'])} {pick(words)}", 2)
        return _literal(" ".join([pick(words), *more]))

    def _test(self) -> str:
        pick = self.random.choice
        long_list = "ARRAY[" + ", ".join(f"'{n}'" for n in range(40)) + "]"
        forms = [
            f"doc @> {self.doc()}",
            f"{self.doc(1)} <@ doc",
            f"doc ? {_literal(self._word())}",
            f"doc {pick(['?|', '?&'])} {self.tags()}",
            f"doc -> 'red' @> {self.doc(1)} AND n > 1",
            f"tags {pick(['@>', '<@', '&&', '='])} {self.tags()}",
            f"{self.tags(5)} {pick(['@>', '<@'])} tags",
            f"tags && {long_list}",
            f"{pick(['title', 'lower(title)'])} {pick(['LIKE', 'ILIKE'])} {self._pattern()}",
            f"title {pick(['%', '%>', '%>>', '=', '<', '>='])} {self.title()}",
            f"n {pick(['=', '<', '<=', '>', '>=', '<>'])} {self.number()}",
            f"tenant IN ({self.random.randrange(4)}, 3)",
            f"id {pick(['<', '>'])} {self.random.randrange(200)}",
            f"to_tsvector('english', title) @@ to_tsquery('english', {self._query()})",
            "n IS NULL",
        ]
        return pick(forms)

    def condition(self, depth=2) -> str:
        word = self.random.choice(["", "", "", "AND", "AND", "OR", "AND NOT"] if depth else [""])
        if not word:
            return self._test()
        return f"({self.condition(depth - 1)}) {word} ({self.condition(depth - 1)})"

    def change(self) -> str:
        """Return an UPDATE or a DELETE of the table `{table}`."""
        assignments = [
            f"doc = {self.doc()}",
            f"tags = tags || {self.tags(1)}",
            f"title = {self.title()}, n = {self.number()}",
            "tenant = (tenant + 1) % 4",
            "id = id + 1000",
        ]
        where = f"WHERE id % 5 = {self.random.randrange(5)} AND ({self.condition(1)})"
        if self.random.random() < 0.15:
            return f"DELETE FROM {{table}} {where}"
        return f"UPDATE {{table}} SET {self.random.choice(assignments)} {where}"

"""Template strings as SQL statements."""

import math

import pytest

from phantomdb.base.sql_templates import (
    cached_text,
    identifiers,
    join,
    placeholders,
    render,
    render_text,
)


def test_the_text_is_the_same_for_all_values():
    first, second = (render(t"SELECT {value}, {2}") for value in ("'; --", None))
    assert first == ("SELECT $1, $2", ("'; --", 2))
    assert second[0] is first[0]


def test_templates_with_the_same_strings_differ_by_their_specifiers():
    name = "a"
    templates = (t"SELECT {name}", t"SELECT {name:i}", t"SELECT {name:l}")
    texts = [render(template)[0] for template in templates]
    assert texts == ["SELECT $1", 'SELECT "a"', "SELECT E'a'"]


def test_names_are_quoted():
    table, columns = ("s", 'a"b'), identifiers(["x", "y z"])
    assert render_text(t"SELECT {columns:q} FROM {table:i}") == 'SELECT "x", "y z" FROM "s"."a""b"'


@pytest.mark.parametrize(
    ("value", "text"),
    [
        (None, "NULL"),
        (True, "true"),
        (7, "7"),
        (-1.5, " -1.5"),
        (math.inf, "'inf'::float8"),
        ("a'\\", r"E'a''\\'"),
        (b"\0'", r"E'\\x0027'::bytea"),
    ],
)
def test_literals_are_quoted(value, text):
    assert render_text(t"{value:l}") == text


def test_the_parameters_of_fragments_are_numbered_in_order():
    where = join(" AND ", (t"{name:i} = {value}" for name, value in [("a", 2), ("b", 3)]))
    text, parameters = render(t"SELECT {1} WHERE {where:q} LIMIT {4}{join(', ', []):q}")
    assert (text, parameters) == ('SELECT $1 WHERE "a" = $2 AND "b" = $3 LIMIT $4', [1, 2, 3, 4])


@pytest.mark.parametrize(
    "template", [t"{'text':q}", t"{t'a'}", t"{1!r}", t"{1:d}", t"{[1]:l}", t"SET a = {1}"]
)
def test_a_misused_interpolation_is_refused(template):
    with pytest.raises(TypeError):
        render_text(template)


def test_a_cached_text_is_built_once_for_equal_arguments():
    built = []

    @cached_text
    def select(table, count):
        built.append(table)
        return t"SELECT FROM {table:i} WHERE id IN ({placeholders(2, count):q})"

    assert select("a", 2) is select("a", 2)
    assert select("b", 2) == 'SELECT FROM "b" WHERE id IN ($2, $3)'
    assert built == ["a", "b"]

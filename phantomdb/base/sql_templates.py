"""Renders template strings (PEP 750) as the text and the parameters of a SQL statement.

The format specifiers are psycopg's:

    {value}       a parameter: the text has `$1`, so it is the same for all values
    {name:i}      an identifier; a tuple of names is joined by dots
    {value:l}     a literal, for the places where SQL takes no parameter
    {fragment:q}  a nested template

A value that occurs twice is two parameters. `Template(text)` makes a fragment of trusted SQL.
"""

import math
from collections.abc import Callable, Iterable, Sequence
from functools import lru_cache, wraps
from string.templatelib import Interpolation, Template
from typing import cast

from phantomdb.base.quoting import quote_identifier, quote_literal

#: A parameter. Its SQL type is inferred from the statement, and a list is an array.
type Parameter = bytes | str | int | float | bool | Sequence[Parameter] | None
#: A statement's text and its parameters.
type Statement = tuple[str, Sequence[Parameter]]

_CACHED_TEXTS_MAX = 1_024


def render(template: Template) -> Statement:
    """Return the text and the parameters. Raises `TypeError` for a misused interpolation."""
    for field in template.interpolations:
        if field.format_spec or field.conversion or type(field.value) is Template:
            pieces: list[str] = []
            parameters: list[Parameter] = []
            _render_into(template, pieces, parameters)
            return "".join(pieces), parameters
    return _number_parameters(template.strings), template.values


def render_text(template: Template) -> str:
    """Return the text of a template that has no parameters."""
    text, parameters = render(template)
    if parameters:
        raise TypeError(f"this statement can have no parameters: {text}")
    return text


def cached_text[**P](build: Callable[P, Template]) -> Callable[P, str]:
    """Make a function return the text of its template, and render that once for all equal calls.

    This is for hot paths. The template has `$1` for each parameter, and the caller passes them.
    """

    def rendered(*args: P.args, **kwargs: P.kwargs) -> str:
        return render_text(build(*args, **kwargs))

    return wraps(build)(cast("Callable[P, str]", lru_cache(_CACHED_TEXTS_MAX)(rendered)))


def placeholders(first: int, count: int) -> Template:
    """Return a list of consecutive parameters for `cached_text`, such as `$3, $4`."""
    return Template(", ".join(f"${number}" for number in range(first, first + count)))


def join(separator: str, fragments: Iterable[Template]) -> Template:
    """Return the fragments as one, with the SQL text `separator` between them."""
    parts: list[str | Interpolation[object]] = []
    for fragment in fragments:
        parts += (separator, *fragment)
    return Template(*parts[1:])


def identifiers(names: Iterable[str]) -> Template:
    """Return a fragment that lists names, with commas between them."""
    return Template(", ".join(map(quote_identifier, names)))


@lru_cache(_CACHED_TEXTS_MAX)
def _number_parameters(strings: tuple[str, ...]) -> str:
    return strings[0] + "".join(f"${at}{text}" for at, text in enumerate(strings[1:], 1))


def _render_into(template: Template, pieces: list[str], parameters: list[Parameter]) -> None:
    for part in template:
        if isinstance(part, str):
            pieces.append(part)
            continue

        value, specifier = part.value, part.format_spec
        if part.conversion:
            raise TypeError(f"{{{part.expression}}} in SQL cannot have a conversion")
        if (specifier == "q") != isinstance(value, Template):
            raise TypeError(f"{{{part.expression}}} needs :q if and only if it is a template")
        match specifier:
            case "":
                parameters.append(value)
                pieces.append(f"${len(parameters)}")
            case "q":
                _render_into(value, pieces, parameters)
            case "i":
                names = value if isinstance(value, tuple) else (value,)
                pieces.append(quote_identifier(*names))
            case "l":
                pieces.append(_literal(value))
            case _:
                raise TypeError(f"{{{part.expression}}} has the unknown SQL format {specifier!r}")


def _literal(value: object) -> str:
    match value:
        case None:
            return "NULL"
        case bool():
            return "true" if value else "false"
        case str():
            return quote_literal(value)
        case bytes():
            return quote_literal("\\x" + value.hex()) + "::bytea"
        case float() if not math.isfinite(value):
            return f"'{value}'::float8"
        case int() | float():
            # After a minus sign, a negative number would begin a comment.
            return f" {value}" if value < 0 else f"{value}"
        case _:
            raise TypeError(f"{type(value).__name__} has no SQL literal")

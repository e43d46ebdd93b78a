"""Checks SQL text with the core's parser."""

from phantomdb import _core  # noqa: TID251 - only this package may import it
from phantomdb.base.errors import by_sqlstate


def check_syntax(text: str) -> None:
    """Raise the parser's error, with its position, if `text` has one. Waits for the parser."""
    if found := _core.syntax_error(text):
        sqlstate, message, position = found
        error = by_sqlstate(sqlstate, message)
        error.position = position
        raise error

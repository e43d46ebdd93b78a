"""Loads the user's resolver, and calls it with Python values instead of PostgreSQL's text."""

import importlib
import json
import os
import sys
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import psycopg
from psycopg.adapt import PyFormat, Transformer
from psycopg.pq import Format

from phantomdb.base.callbacks import check_ran, is_lazy
from phantomdb.base.errors import UsageError
from phantomdb.client.errors import describe
from phantomdb.regions.resolution import Conflict, Encoded, Resolver
from phantomdb.regions.tables import Column, Table

_ADAPTERS = Transformer()


class ResolverFailed(Exception):
    """The resolver has raised an exception, or returned something that is not the row."""


def load(name: str) -> Resolver:
    """Import `module:function` or `file.py:function`. Raises `UsageError`.

    As with `python -m`, the current directory is searched first.
    """
    module, _, function = name.rpartition(":")
    if not module or not function:
        raise UsageError(f"--resolver must be MODULE:FUNCTION, not {name!r}")
    folder = Path.cwd()
    if module.endswith(".py"):
        folder, module = Path(module).resolve().parent, Path(module).stem
    sys.path.insert(0, os.fspath(folder))
    try:
        found = getattr(importlib.import_module(module), function)
    except (Exception, SystemExit) as error:
        raise UsageError(f"cannot load the resolver {name}: {describe(error)}") from error
    if not callable(found):
        raise UsageError(f"the resolver {name} is not a function")
    if is_lazy(found):
        raise UsageError(f"the resolver {name} must be a plain function, not async or a generator")
    resolver: Resolver = found
    return resolver


def merge(
    resolver: Resolver, table: Table, key: Encoded, versions: list[Encoded | None]
) -> Encoded | None:
    """Merge a row's versions: the base, the earlier and the later one. Raises `ResolverFailed`."""
    texts = [table.decode(version) for version in versions]
    base, earlier, later = (text and _values(table, text) for text in texts)
    written = table.decode_key(table.written_key(key, *reversed(versions)))
    try:
        merged = resolver(Conflict(table.name, _values(table, written), base, earlier, later))
        check_ran(merged, "the resolver")
        if merged is None:
            return None
        if not _has_columns(merged, table):
            raise TypeError(f"expected None, or a dict with the keys {', '.join(table.names)}")  # noqa: TRY301
        known = [text for text in reversed(texts) if text]
        row = {column.name: _text(column, merged[column.name], known) for column in table.stored}
    except (Exception, SystemExit) as error:
        raise ResolverFailed(ascii(describe(error))[1:-1][:500]) from error
    if table.encode_key(row) != key:
        raise ResolverFailed("the merged row has another key")
    return table.encode(row)


def _has_columns(row: object, table: Table) -> bool:
    return isinstance(row, Mapping) and row.keys() == set(table.names)


def _values(table: Table, row: Mapping[str, str | None]) -> dict[str, Any]:
    return {
        column.name: _value(column, row[column.name])
        for column in table.stored
        if column.name in row
    }


def _value(column: Column, text: str | None) -> object:
    if text is None:
        return None
    try:
        return _ADAPTERS.get_loader(column.type.oid, Format.TEXT).load(text.encode())
    except psycopg.DataError, NotImplementedError, ValueError, RecursionError:
        # psycopg cannot load some valid values, such as the date `infinity` or very deep JSON.
        # The resolver gets their text.
        return text


def _text(column: Column, value: object, known: list[dict[str, str | None]]) -> str | None:
    """Write a value. One that a version has keeps its text, since conversions can round."""
    for text in (row[column.name] for row in known):
        if repr(_value(column, text)) == repr(value):
            return text
    if value is None:
        return None
    if column.type.name in ("json", "jsonb"):
        return json.dumps(value)
    if isinstance(value, bytes):
        return "\\x" + value.hex()
    return bytes(_ADAPTERS.get_dumper(value, PyFormat.TEXT).dump(value) or b"").decode()

"""Reads a file as `phantomdb import` does, without a node."""

from pathlib import Path

from phantomdb.tools.importing import json_lines
from phantomdb.tools.importing.formats import open_source
from phantomdb.tools.importing.layout import Column, known_names
from phantomdb.tools.importing.options import ImportOptions
from phantomdb.tools.importing.plan import ImportPlan, make_plan


def plan_of(
    folder: Path, data: bytes | str, table: list[Column] | None = None, **given
) -> ImportPlan:
    """Save a file, and return its plan for a table, or else for a new one."""
    path, options = folder / "file", ImportOptions(**given)
    path.write_bytes(data.encode() if isinstance(data, str) else data)
    source = open_source(path, options, lambda row: known_names(row, table or ()))
    read = json_lines.make_plan if source.format == "jsonl" else make_plan
    return read(source, table, options, lambda: None)


def rows_of(plan: ImportPlan) -> list[dict[str, str | None]]:
    """Return the rows that would be copied, by the names of their columns."""
    return [dict(zip((it.name for it in plan.columns), row, strict=True)) for row in plan.rows()]

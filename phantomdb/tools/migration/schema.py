"""Creates the roles and the schema in the target's open transaction, and collects all errors."""

import re
from collections.abc import Iterator, Sequence
from string.templatelib import Template

from phantomdb.tools.migration import roles, script
from phantomdb.tools.migration.endpoints import Endpoint
from phantomdb.tools.migration.findings import Finding, ProgressDisplay, differs, refused
from phantomdb.tools.migration.inventory import KIND, Table
from phantomdb.tools.migration.script import Statement

_ROUTINE = re.compile(r"CREATE (?:OR REPLACE )?(?=FUNCTION|PROCEDURE)")
_MISSING = re.compile(r'(?:relation|type|extension|function) "?([^"(]+).* does not exist')
_OWN_NAME = re.compile(r"([^ (]+)(?:\(|$)")
_COLUMNS = """
    SELECT attname::text, quote_ident(attname) FROM pg_attribute
    WHERE attrelid = to_regclass($1) AND attnum > 0 AND NOT attisdropped"""


def create_roles(source: Endpoint, target: Endpoint) -> Iterator[Finding]:
    """Create the missing roles, and set the database's properties."""
    existing: dict[str, bool] = dict(target.run("SELECT rolname::text, rolsuper FROM pg_roles"))
    for item in roles.definitions(source, target.database, existing):
        if isinstance(item, Finding):
            yield item
            continue
        target.warnings.clear()
        error = target.attempt(item.text)
        if error and item.object.startswith(("setting ", "membership ")):
            yield differs(item.object, f"it is not copied: {error.message}")
        elif error:
            yield refused(item.object, error.message, error.hint)
        yield from (differs(item.object, warning) for warning in target.warnings)


def create_objects(
    target: Endpoint, statements: Sequence[Statement], progress: ProgressDisplay
) -> Iterator[Finding]:
    """Run a dump, whose settings stay in the session. Reports each object's first error."""
    failed: set[str] = set()
    absent: set[str] = set()
    dependents = 0
    target.run("SET search_path = public")  # For a script that pg_dump has not written.
    with progress.gauge("statements") as show:
        for done, statement in enumerate(statements):
            subject = statement.object
            show(done, len(statements), subject)
            if subject in failed:
                continue
            if script.has_maintain(statement):
                yield differs(subject, "the privilege MAINTAIN is not copied")

            target.warnings.clear()
            error = target.attempt("\n;".join(part.text for part in script.adapted(statement)))
            yield from (differs(subject, warning) for warning in target.warnings)
            if error is None:
                continue

            # The indexes, grants and views of a refused table would bury the cause.
            missing = _MISSING.match(error.message)
            if missing and missing[1] in absent:
                dependents += 1
            else:
                yield refused(subject, error.message, error.hint)
            failed.add(subject)
            for name in _OWN_NAME.findall(subject)[:1]:
                absent |= {name, name.rpartition(".")[2]}

    if dependents:
        yield refused("dependent objects", f"{dependents:,} need an object that was refused")
    yield from _check_bodies(
        target, [statement for statement in statements if statement.object not in failed]
    )


def _check_bodies(target: Endpoint, statements: Sequence[Statement]) -> Iterator[Finding]:
    """A dump turns this check off, since a body may name objects that come later."""
    prelude = t"SET LOCAL check_function_bodies = on; SET LOCAL search_path = public"
    for statement in statements:
        if found := _ROUTINE.match(statement.outline):
            text = statement.spliced(*found.span(), "CREATE OR REPLACE ").text
            if error := target.attempt(t"{prelude:q}; {Template(text):q}", keep=False):
                yield differs(statement.object, f"calls may fail: {error.message}")


def check_columns(target: Endpoint, tables: Sequence[Table]) -> Iterator[Finding]:
    """Check that the target has a place for all values, since users may edit its schema."""
    place = "the source" if target.label == "source" else "the cluster"
    for table in tables:
        subject = f"table {table.name}"
        if (kind := target.run(KIND, table.name)) != [("r",)]:
            message = f"it is not a plain table in {place}" if kind else f"{place} lacks it"
            yield refused(subject, message)
            continue
        # The servers' versions have different keywords, and so quote different names.
        present = {
            spelling
            for name, quoted in target.run(_COLUMNS, table.name)
            for spelling in (name, quoted)
        }
        for column in table.columns:
            if not {column, column.strip('"')} & present:
                yield refused(subject, f"{place} lacks its column {column}")

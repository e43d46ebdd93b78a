"""Copies the data that a stream omits, and verifies the target's tables.

Each server computes its own digests, in one scan without a sort. The admin API's digests cover
stored bytes, which PostgreSQL could not reproduce.
"""

from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from dataclasses import dataclass
from functools import partial
from string.templatelib import Template

from phantomdb.base.quoting import quote_identifier
from phantomdb.base.sql_templates import join
from phantomdb.tools.migration.endpoints import FORMATS, Endpoint
from phantomdb.tools.migration.findings import Finding, ProgressDisplay, differs, refused
from phantomdb.tools.migration.inventory import KIND, NAME, RELATIONS, Sequences, Table

_POPULATED = t"""SELECT {NAME:q} FROM {RELATIONS:q}
    AND relkind = 'm' AND relispopulated ORDER BY c.oid"""
_PARENTS = """
    SELECT n.nspname::text, c.relname::text, pn.nspname::text, p.relname::text FROM pg_inherits
    JOIN pg_class c ON c.oid = inhrelid JOIN pg_namespace n ON n.oid = c.relnamespace
    JOIN pg_class p ON p.oid = inhparent JOIN pg_namespace pn ON pn.oid = p.relnamespace
    WHERE c.relkind IN ('r', 'p') AND c.relpersistence <> 't'"""
_FOREIGN_KEYS = """
    SELECT conrelid::regclass::text, conname::text, pg_get_constraintdef(oid) FROM pg_constraint
    WHERE contype = 'f' AND convalidated AND conparentid = 0 ORDER BY 1, 2"""
#: Routines in views and constraints may rely on the database's defaults.
_OWN_PATH_AND_ZONE = "SET LOCAL search_path TO DEFAULT; SET LOCAL TimeZone TO DEFAULT"
#: A node that lacks this setting skips foreign keys anyway.
_WITHOUT_FOREIGN_KEYS = """
    SELECT set_config('phantom.applied_foreign_keys', 'off', true)
    WHERE current_setting('phantom.applied_foreign_keys', true) IS NOT NULL"""
_OWN_SETTINGS = join(
    "; ", (t"SET LOCAL {name:i} TO DEFAULT" for name in (*FORMATS, "search_path", "row_security"))
)


@dataclass(frozen=True, slots=True)
class Digest:
    """A table's row count, and the sum of its rows' hashes. Under XOR, equal rows would cancel."""

    rows: int
    sum: int


def digest(endpoint: Endpoint, table: Table) -> Digest:
    """Hash the text of all rows."""
    columns = join(", ", map(Template, table.columns or ["0"]))
    hashed = t"('x' || left(md5(convert_to(ROW({columns:q})::text, 'UTF8')), 16))::bit(64)::int8"
    [(rows, total)] = endpoint.run(t"SELECT count(*), sum({hashed:q}) FROM ONLY {table.sql:q}")
    return Digest(rows, int(total or 0))


def digests(source: Endpoint, target: Endpoint, table: Table) -> tuple[Digest, Digest]:
    """Hash a table at both servers at once."""
    with ThreadPoolExecutor(1) as thread:
        theirs = thread.submit(digest, source, table)
        try:
            ours = target.retried(partial(digest, target, table))
            return theirs.result(), ours
        except BaseException:
            source.cancel()
            raise


def compare(
    source: Endpoint, target: Endpoint, tables: Sequence[Table], progress: ProgressDisplay
) -> tuple[dict[str, Digest], list[Finding]]:
    """Return the digests of the source's tables, and their differences from the target's."""
    found = {}
    findings = list(compare_parents(source, target))
    with progress.gauge("tables") as show:
        for done, table in enumerate(tables):
            show(done, len(tables), f"comparing {table.name}")
            theirs, ours = digests(source, target, table)
            found[table.name] = theirs
            subject = f"table {table.name}"
            if theirs.rows != ours.rows:
                message = f"the source has {theirs.rows:,} rows, and the cluster {ours.rows:,}"
                findings.append(refused(subject, message))
            elif theirs != ours:
                findings.append(refused(subject, "the row counts are equal, but values differ"))
    return found, findings


def compare_parents(source: Endpoint, target: Endpoint) -> Iterator[Finding]:
    """Refuse rows that a parent shows at only one server. A digest covers no child's rows."""
    theirs = set(source.run(_PARENTS))
    for link in sorted(theirs ^ set(target.read(_PARENTS))):
        child = quote_identifier(*link[:2])
        parent = quote_identifier(*link[2:])
        is_shared = source.run(KIND, parent) and target.read(KIND, parent)
        any_row = t"SELECT 1 FROM {Template(child):q} LIMIT 1"
        if is_shared and target.read(KIND, child) and target.read(any_row):
            place = "at the source" if link in theirs else "in the cluster"
            message = f"its rows belong to {'.'.join(link[2:])} only {place}"
            yield refused(f"table {'.'.join(link[:2])}", message)


def copy_table(source: Endpoint, target: Endpoint, table: Table) -> None:
    """Replace a table's rows by the source's, without triggers and foreign keys."""
    columns = join(", ", map(Template, table.written_columns))
    copy = t"COPY {table.sql:q}" + (t" ({columns:q})" if table.written_columns else t"")
    with target.transaction(), closing(source.copy_out(t"{copy:q} TO STDOUT")) as data:
        target.run(_OWN_PATH_AND_ZONE)
        target.run("SET LOCAL session_replication_role = replica")
        target.run("SET LOCAL phantom.applies_changes = on")
        target.run(_WITHOUT_FOREIGN_KEYS)
        target.run(t"DELETE FROM ONLY {table.sql:q}")
        target.copy_in(t"{copy:q} FROM STDIN", data)


def copy_sequences(target: Endpoint, sequences: Sequences) -> Iterator[Finding]:
    """Set the target's sequences."""
    for name, (value, is_called) in sequences.items():
        if target.read(KIND, name):
            target.read(t"SELECT setval({name}::regclass, {value}::int8, {is_called})")
        else:
            yield differs(f"sequence {name}", f"the {target.label} lacks it")


def refresh_views(
    source: Endpoint, target: Endpoint, progress: ProgressDisplay
) -> Iterator[Finding]:
    """Fill the materialised views that are filled at the source.

    A view may read another through a routine, which no catalog shows. So all are emptied, and a
    view whose refresh fails is tried again after the others.
    """
    views = [name for (name,) in source.run(_POPULATED) if target.read(KIND, name) == [("m",)]]
    for view in views:
        target.read(t"REFRESH MATERIALIZED VIEW {Template(view):q} WITH NO DATA")

    total = len(views)
    done = 0
    with progress.gauge("materialised views") as show:
        while views:
            failed = {}
            for view in views:
                show(done, total, f"refreshing {view}")
                refresh = t"{_OWN_SETTINGS:q}; REFRESH MATERIALIZED VIEW {Template(view):q}"
                if error := target.retried(partial(target.attempt, refresh)):
                    failed[view] = refused(f"materialised view {view}", error.message)
                else:
                    done += 1
            if len(failed) == len(views):
                yield from failed.values()
                return
            views = list(failed)


def check_foreign_keys(target: Endpoint, progress: ProgressDisplay) -> Iterator[Finding]:
    """Check the keys, which were off for the stream, by adding each again and rolling back."""
    keys = target.read(_FOREIGN_KEYS)
    with progress.gauge("foreign keys") as show:
        for done, (table, name, definition) in enumerate(keys):
            show(done, len(keys), f"checking {name}")
            add = t"ALTER TABLE {Template(table):q} ADD {Template(definition):q}"
            if error := target.retried(partial(target.attempt, add, keep=False)):
                yield refused(f"foreign key {name} of {table}", error.detail or error.message)

"""Turns off the parts of the target's schema that would change or refuse the source's rows.

A trigger that fires in the replica role would repeat its effects. A NOT VALID check would refuse
old rows, which is why pg_dump adds it after them.
"""

from collections.abc import Sequence

from phantomdb.base.quoting import quote_identifier
from phantomdb.tools.extraction.transfer import literal
from phantomdb.tools.migration.endpoints import Endpoint
from phantomdb.tools.migration.findings import Finding, differs

_TRIGGERS = """
    SELECT tgrelid::regclass::text, tgname::text, tgenabled = 'A' FROM pg_trigger
    WHERE tgenabled IN ('A', 'R')"""
_CHECKS = """
    SELECT conrelid <> 0,
        CASE WHEN conrelid <> 0 THEN conrelid::regclass::text ELSE format_type(contypid, NULL) END,
        conname::text, pg_get_constraintdef(oid), obj_description(oid, 'pg_constraint')
    FROM pg_constraint WHERE contype = 'c' AND NOT convalidated AND coninhcount = 0"""


def suspend(target: Endpoint) -> list[str]:
    """Suspend them in the open transaction, and return the statements that restore them."""
    restoring = []
    for table, name, is_always in target.run(_TRIGGERS):
        trigger = f"TRIGGER {quote_identifier(name)}"
        alter = f"ALTER TABLE ONLY {table} ENABLE"
        target.run(f"{alter} {trigger}")
        restoring.append(f"{alter} {'ALWAYS' if is_always else 'REPLICA'} {trigger}")

    for is_table, owner, name, definition, comment in target.run(_CHECKS):
        constraint = f"CONSTRAINT {quote_identifier(name)}"
        alter = f"ALTER {'TABLE' if is_table else 'DOMAIN'} {owner}"
        target.run(f"{alter} DROP {constraint}")
        restoring.append(f"{alter} ADD {constraint} {definition}")
        if comment is not None:
            on = owner if is_table else f"DOMAIN {owner}"
            restoring.append(f"COMMENT ON {constraint} ON {on} IS {literal(comment)}")
    return restoring


def resume(target: Endpoint, restoring: Sequence[str]) -> list[Finding]:
    """Run the result of `suspend`. The user may have dropped or renamed an object since."""
    errors = ((it, target.attempt(it)) for it in restoring)
    return [differs(it, f"it failed: {error.message}") for it, error in errors if error]

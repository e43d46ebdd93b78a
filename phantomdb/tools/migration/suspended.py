"""Turns off the parts of the target's schema that would change or refuse the source's rows.

A trigger that fires in the replica role would repeat its effects. A NOT VALID check would refuse
old rows, which is why pg_dump adds it after them.
"""

from collections.abc import Sequence
from string.templatelib import Template

from psycopg.sql import as_string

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
        enable = t"ALTER TABLE ONLY {Template(table):q} ENABLE"
        target.run(t"{enable:q} TRIGGER {name:i}")
        restoring.append(t"{enable:q} {t'ALWAYS' if is_always else t'REPLICA':q} TRIGGER {name:i}")

    for is_table, owner, name, definition, comment in target.run(_CHECKS):
        subject = Template(owner) if is_table else t"DOMAIN {Template(owner):q}"
        alter = t"ALTER TABLE {subject:q}" if is_table else t"ALTER {subject:q}"
        target.run(t"{alter:q} DROP CONSTRAINT {name:i}")
        restoring.append(t"{alter:q} ADD CONSTRAINT {name:i} {Template(definition):q}")
        if comment is not None:
            restoring.append(t"COMMENT ON CONSTRAINT {name:i} ON {subject:q} IS {comment:l}")
    return [as_string(statement) for statement in restoring]


def resume(target: Endpoint, restoring: Sequence[str]) -> list[Finding]:
    """Run the result of `suspend`. The user may have dropped or renamed an object since."""
    errors = ((statement, target.attempt(statement)) for statement in restoring)
    return [
        differs(statement, f"it failed: {error.message}") for statement, error in errors if error
    ]

"""The SQL by which every write of a document's row changes its `_seq_no` and `_version`.

Conditional writes compare `_seq_no`, so they would miss an UPDATE that kept it. The trigger only
assigns and branches: the binder inlines it, and statements by key keep their point plans.
"""

from string.templatelib import Template

from phantomdb.base.sql_templates import join, render_text
from phantomdb.control.catalog.descriptors import Table
from phantomdb.server.search.errors import SearchError, illegal

_FUNCTION = t"es_meta.count_write()"
#: `tgtype` of a trigger BEFORE UPDATE FOR EACH ROW.
_BEFORE_EACH_UPDATE = 19
TRIGGER = "count_write"
#: Microseconds, as this API writes them. So a row that is deleted and inserted again has another.
FIRST_SEQ_NO = t"phantom.clock() * 1000"
HAS_FUNCTION = t"SELECT 1 WHERE pg_catalog.to_regprocedure('{_FUNCTION:q}') IS NOT NULL"
#: A write that raises `_seq_no` itself also chooses its `_version`, which may be an external one.
#: A link's rows keep their numbers, since both clusters must end with equal rows. The clock keeps
#: two clusters from giving one number to different writes. Only a link applies changes with
#: foreign keys, and only superusers can choose those settings.
CREATE_FUNCTION = (
    t"""CREATE OR REPLACE FUNCTION {_FUNCTION:q} RETURNS trigger LANGUAGE plpgsql AS $$
    BEGIN
        IF NEW._seq_no OPERATOR(pg_catalog.<=) OLD._seq_no
            AND (pg_catalog.current_setting('phantom.applies_changes') OPERATOR(pg_catalog.=) 'off'
                OR pg_catalog.current_setting('phantom.applied_foreign_keys', true)
                    OPERATOR(pg_catalog.=) 'off') THEN
            NEW._seq_no := greatest(OLD._seq_no OPERATOR(pg_catalog.+) 1,
                phantom.clock() OPERATOR(pg_catalog.*) 1000);
            IF NEW._version OPERATOR(pg_catalog.=) OLD._version THEN
                NEW._version := OLD._version OPERATOR(pg_catalog.+) 1;
            END IF;
        END IF;
        RETURN NEW;
    END $$""",
    t"GRANT EXECUTE ON FUNCTION {_FUNCTION:q} TO PUBLIC",
)


def trigger_statements(table: Template) -> list[Template]:
    """Return the statements that make a table count the writes of SQL."""
    return [
        t"ALTER TABLE {table:q} ALTER _seq_no SET DEFAULT {FIRST_SEQ_NO:q}",
        t"""CREATE OR REPLACE TRIGGER {Template(TRIGGER):q} BEFORE UPDATE ON {table:q}
            FOR EACH ROW EXECUTE FUNCTION {_FUNCTION:q}""",
        t"ALTER TABLE {table:q} ENABLE ALWAYS TRIGGER {Template(TRIGGER):q}",
    ]


def predates_counting(table: Table) -> bool:
    """Whether an earlier release made a table, so that `_seq_no` has the old default."""
    return not any(
        column.name == "_seq_no" and "clock" in str(column.default) for column in table.columns
    )


def missing_trigger_error(name: str, table: Template) -> SearchError:
    """Return the error for a condition on an index whose trigger was dropped or disabled.

    Only new numbers for all rows end the conditions that clients have read meanwhile. That UPDATE
    is left to the owner: it may be long, and it fires the owner's other triggers.
    """
    repair = join("; ", [*trigger_statements(table)[1:], t"UPDATE {table:q} SET _seq_no = _seq_no"])
    return illegal(
        f"[{name}] takes no conditional writes while its trigger [{TRIGGER}] is missing or "
        f"disabled; its owner can run: {' '.join(render_text(repair).split())}"
    )


def is_counting(table: Table) -> bool:
    """Whether a table has the trigger, and that fires for every UPDATE of every session."""
    return any(
        (trigger.name, trigger.type_bits, trigger.firing) == (TRIGGER, _BEFORE_EACH_UPDATE, "A")
        and not (trigger.columns or trigger.when)
        for trigger in table.triggers
    )

"""The SQL by which every write of a document's row changes its `_seq_no` and `_version`.

Conditional writes compare `_seq_no`, so they would miss an UPDATE that kept it. The trigger only
assigns and branches: the binder inlines it, and statements by key keep their point plans.
"""

_SCHEMA = "es_meta"
_FUNCTION = f"{_SCHEMA}.count_write()"
TRIGGER = "count_write"
#: Microseconds, as this API writes them. So a row that is deleted and inserted again has another.
FIRST_SEQ_NO = "phantom.clock() * 1000"
HAS_FUNCTION = f"SELECT 1 WHERE pg_catalog.to_regprocedure('{_FUNCTION}') IS NOT NULL"
#: A write that raises `_seq_no` itself also chooses its `_version`, which may be an external one.
CREATE_FUNCTION = (
    f"CREATE SCHEMA IF NOT EXISTS {_SCHEMA}",
    f"GRANT USAGE ON SCHEMA {_SCHEMA} TO PUBLIC",
    f"""CREATE OR REPLACE FUNCTION {_FUNCTION} RETURNS trigger LANGUAGE plpgsql AS $$
    BEGIN
        IF NEW._seq_no OPERATOR(pg_catalog.<=) OLD._seq_no THEN
            NEW._seq_no := OLD._seq_no OPERATOR(pg_catalog.+) 1;
            IF NEW._version OPERATOR(pg_catalog.=) OLD._version THEN
                NEW._version := OLD._version OPERATOR(pg_catalog.+) 1;
            END IF;
        END IF;
        RETURN NEW;
    END $$""",
    f"GRANT EXECUTE ON FUNCTION {_FUNCTION} TO PUBLIC",
)


def counting(table: str) -> list[str]:
    """Return the statements that make a table count the writes of SQL."""
    return [
        f"ALTER TABLE {table} ALTER _seq_no SET DEFAULT {FIRST_SEQ_NO}",
        f"""CREATE OR REPLACE TRIGGER {TRIGGER} BEFORE UPDATE ON {table}
            FOR EACH ROW EXECUTE FUNCTION {_FUNCTION}""",
    ]

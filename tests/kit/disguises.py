"""Features that may change no result, added to a file of statements while it runs.

Both servers wear the disguise, because queries of the catalog can see it.
"""

import re
from collections import Counter

from kit.frontend import Frontend
from kit.sqlfile import ask

_CREATE = re.compile(r'CREATE TABLE (?!IF NOT EXISTS)("[^"]+"|[\w.]+)\s[^;]*', re.IGNORECASE)
_QUERY = re.compile(r"\(*(SELECT|INSERT|UPDATE|DELETE|MERGE|WITH|TABLE)\b[^;]*", re.IGNORECASE)
_CATALOG = re.compile(r"\b(pg_|information_schema|has_\w+_privilege|current_user|role\b)")
_SHOWS_DISGUISE = re.compile(r"EXPLAIN .*ANALYZE|SELECT oid, nspname")
_HELPERS = """
    CREATE SCHEMA disguise; GRANT USAGE ON SCHEMA disguise TO PUBLIC;
    CREATE TABLE disguise.one (id int PRIMARY KEY); INSERT INTO disguise.one VALUES (1);
    GRANT SELECT ON disguise.one TO PUBLIC;
    CREATE FUNCTION disguise.yes() RETURNS bool VOLATILE LANGUAGE plpgsql AS $$
    BEGIN PERFORM FROM disguise.one WHERE id = 1; RETURN FOUND; END $$;
    CREATE FUNCTION disguise.keep() RETURNS trigger LANGUAGE plpgsql AS $$
    BEGIN
        PERFORM FROM disguise.one WHERE id = 1;
        IF TG_OP = 'DELETE' THEN RETURN OLD; END IF;
        RETURN NEW;
    END $$"""


class Disguise:
    """Follows the statements of one session. This base class changes nothing."""

    #: The statements that disguise a new table, given its name and a unique number.
    table_sql = ""

    def __init__(self, frontend: Frontend):
        self.frontend = frontend
        self.status = "I"
        #: The statements, by the reason why the disguise did not apply, or "disguised".
        self.counts = Counter()

    def ask(self, sql, protocol):
        """Run a statement of the file, and return its answer."""
        obstacle = self.obstacle(sql)
        self.counts[obstacle or "disguised"] += 1
        answer = ask(self.frontend, sql, protocol) if obstacle else self.wear(sql, protocol)
        self.status = answer.status
        created = _CREATE.fullmatch(sql)
        if self.table_sql and created and not answer.errors and " PARTITION OF " not in sql:
            self.run(self.table_sql.format(created[1], self.counts.total()))
        return answer

    def shows_in(self, sql):
        """Whether a statement's answer shows the disguise in a way that is each server's own."""
        return bool(self.table_sql and _SHOWS_DISGUISE.match(sql))

    def obstacle(self, sql):
        if not _QUERY.fullmatch(sql):
            return "is not a single query or write"
        return "is in a failed transaction" if self.status == "E" else None

    def wear(self, sql, protocol):
        return ask(self.frontend, sql, protocol)

    def run(self, sql):
        answer = self.frontend.query(sql)
        assert not answer.errors, f"{sql}: {answer.errors}"
        return answer

    def close(self):
        """Drop the objects of the disguise."""


class WithHelpers(Disguise):
    def __init__(self, frontend):
        super().__init__(frontend)
        self.run(_HELPERS)

    def close(self):
        self.run("DROP SCHEMA disguise CASCADE")


class Trigger(WithHelpers):
    """Each table has a trigger that changes nothing, but reads a table."""

    table_sql = """CREATE TRIGGER zz_disguise_{1} BEFORE INSERT OR UPDATE OR DELETE ON {0}
        FOR EACH ROW EXECUTE FUNCTION disguise.keep()"""


class Policy(WithHelpers):
    """Each table has a policy whose volatile function reads a table and returns true."""

    table_sql = """ALTER TABLE {0} ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;
        CREATE POLICY zz_disguise ON {0} USING (disguise.yes())"""

    def __init__(self, frontend):
        super().__init__(frontend)
        # A member of a superuser has its privileges, but does not bypass policies.
        self.run("CREATE ROLE disguised; GRANT postgres TO disguised")

    def obstacle(self, sql):
        if found := super().obstacle(sql):
            return found
        if _CATALOG.search(sql) or re.search(r"(?s)\bSELECT\b.*\bINTO\b", sql):
            return "depends on its role"
        is_superuser = self.run("SHOW is_superuser").values() == [("on",)]
        return None if is_superuser else "runs as a role of its own"

    def wear(self, sql, protocol):
        self.run("SET ROLE disguised")
        answer = super().wear(sql, protocol)
        if answer.status != "E":
            self.run("RESET ROLE")
        return answer

    def ask(self, sql, protocol):
        answer = super().ask(sql, protocol)
        # Under a policy, errors withhold more values than PostgreSQL's, and no row precedes them.
        for error in answer.errors:
            error.pop("D", None)
            answer.rows.clear()
        return answer

    def close(self):
        super().close()
        self.run("DROP ROLE disguised")


class Savepoint(Disguise):
    """Each statement runs inside a savepoint."""

    def wear(self, sql, protocol):
        is_alone = self.status == "I"
        self.run("BEGIN; SAVEPOINT disguise" if is_alone else "SAVEPOINT disguise")
        answer = super().wear(sql, protocol)
        if is_alone:
            ended = self.frontend.query("COMMIT")
            answer.errors += ended.errors
            answer.status = ended.status
        elif answer.status != "E":
            self.run("RELEASE disguise")
        return answer


DISGUISES = {"trigger": Trigger, "policy": Policy, "savepoint": Savepoint}

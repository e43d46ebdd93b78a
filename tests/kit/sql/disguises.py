"""Features that may change no result, added to a file of statements while it runs.

Both servers wear the disguise, because queries of the catalog can see it.
"""

import re
import tomllib
from collections import Counter
from pathlib import Path

from kit.clients.frontend import Frontend
from kit.cluster.cold import ColdNode
from kit.sql.short_queries import WARM_UP_RUNS
from kit.sql.sqlfile import ask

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

#: The columns that can be a partition key: those that are in every unique index.
_KEY_COLUMNS = """
    SELECT quote_ident(attname), typname FROM pg_attribute JOIN pg_type t ON t.oid = atttypid
    WHERE attrelid = $name${0}$name$::regclass AND attnum > 0 AND attgenerated = ''
        AND typname NOT IN ('json', 'jsonpath')
        AND NOT EXISTS (SELECT FROM pg_index
            WHERE indrelid = attrelid AND indisunique AND attnum <> ALL (indkey))
    ORDER BY attnum"""
#: Most keys in the files are small, so these bounds put rows into each partition.
_BY_RANGE = (
    "RANGE",
    ["FOR VALUES FROM (MINVALUE) TO (2)", "FOR VALUES FROM (2) TO (4)", "DEFAULT"],
)
_BY_HASH = ("HASH", [f"FOR VALUES WITH (MODULUS 3, REMAINDER {n})" for n in range(3)])
_BY_LIST = ("LIST", ["FOR VALUES IN (NULL)", "DEFAULT"])
_PARTITIONING = {
    **dict.fromkeys(["int2", "int4", "int8", "numeric", "float4", "float8"], _BY_RANGE),
    **dict.fromkeys(["text", "varchar", "bytea", "uuid", "date", "timestamp"], _BY_HASH),
}


class Disguise:
    """Follows the statements of one session. This base class changes nothing."""

    #: The statements that disguise a new table, given its name and a unique number.
    table_sql = ""

    def __init__(self, frontend: Frontend, script: str):
        self.frontend = frontend
        #: The text of the whole file.
        self.script = script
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
    def __init__(self, frontend, script):
        super().__init__(frontend, script)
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

    def __init__(self, frontend, script):
        super().__init__(frontend, script)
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


class Warm(Disguise):
    """Each statement has run a few times before, so a short one has a kept plan."""

    def wear(self, sql, protocol):
        is_alone = self.status == "I"
        for _ in range(WARM_UP_RUNS):
            self.run("BEGIN" if is_alone else "SAVEPOINT disguise")
            super().wear(sql, protocol)
            self.run("ROLLBACK" if is_alone else "ROLLBACK TO disguise; RELEASE disguise")
        return super().wear(sql, protocol)


class Partitions(WithHelpers):
    """Each new table is replaced by one with partitions."""

    def __init__(self, frontend, script):
        super().__init__(frontend, script)
        self.run("GRANT CREATE ON SCHEMA disguise TO PUBLIC")
        #: Why a table has no partitions, or `None`, by its unqualified name.
        self.tables = {}
        #: Partitions are numbered for each name, so that new tables do not change pinned answers.
        self.partitions = Counter()

    def ask(self, sql, protocol):
        answer = super().ask(sql, protocol)
        created = _CREATE.fullmatch(sql)
        if created and not answer.errors:
            name = created[1].split(".")[-1].strip('"')
            self.tables[name] = self.table_obstacle(name, sql) or self.partition(created[1], sql)
        return answer

    def shows_in(self, sql):
        return bool(_SHOWS_DISGUISE.match(sql))

    def obstacle(self, sql):
        if found := super().obstacle(sql):
            return found
        reasons = [self.tables[word] for word in re.findall(r"\w+", sql) if word in self.tables]
        if not reasons:
            return "names no permanent table"
        return f"its table {reasons[0]}" if all(reasons) else None

    def table_obstacle(self, name, sql):
        if re.search(r"\bPARTITION (BY|OF)\b", sql):
            return "has its own partitioning"
        if " INHERITS " in self.script:
            return "may use inheritance, which PostgreSQL refuses with partitions"
        if re.match(r"CREATE TABLE \S+ (\([\w, ]*\) )?AS\b", sql):
            return "is created from a query"
        if re.search(r"\sWITH \([^()]*\)( AS .*)?$", sql) or not sql.endswith(")"):
            return "has storage options"
        unvalidated = rf"ALTER TABLE {re.escape(name)} .*REFERENCES .*NOT VALID"
        if re.search(r"EXCLUDE (\(|USING)", self.script) or re.search(unvalidated, self.script):
            return "has a constraint that PostgreSQL refuses with partitions"
        compares_ctid = "WHERE ctid" in self.script
        return (
            "is found by ctid, which repeats in PostgreSQL's partitions" if compares_ctid else None
        )

    def partition(self, table, sql):
        """Create a table again with partitions, or return why it cannot have any."""
        persistence = f"SELECT relpersistence FROM pg_class WHERE oid = $n${table}$n$::regclass"
        if self.run(persistence).values() == [("t",)]:
            return "is temporary"
        columns = self.run(_KEY_COLUMNS.format(table)).values()
        if not columns:
            return "has no column that is in all its unique keys"

        column, type_name = columns[0]
        strategy, bounds = _PARTITIONING.get(type_name, _BY_LIST)
        if re.search(rf"CREATE DOMAIN {re.escape(type_name)} .*NOT NULL", self.script):
            bounds = ["DEFAULT"]
        self.run(f"DROP TABLE {table}")
        self.run(f"{sql} PARTITION BY {strategy} ({column})")
        stem = re.sub(r"\W", "_", table)[:20]
        for bound in bounds:
            self.partitions[stem] += 1
            partition = f"disguise.part_{stem}_{self.partitions[stem]}"
            self.run(f"CREATE TABLE {partition} PARTITION OF {table} {bound}")
        return None


class ColdCache(Disguise):
    """Each statement starts with all committed rows on disk, and none of their blocks cached."""

    def __init__(self, cold: ColdNode, frontend, script):
        super().__init__(frontend, script)
        self.cold = cold

    def ask(self, sql, protocol):
        is_oracle = self.frontend.socket.getpeername()[1] != self.cold.node.pg.port
        if is_oracle:
            return self.wear(sql, protocol)

        self.cold.evict()
        misses = self.cold.misses()
        answer = self.wear(sql, protocol)
        self.counts["disguised" if self.cold.misses() > misses else "reads no block"] += 1
        return answer


def pinned_differences(path: Path, name: str) -> set[tuple[str, str]]:
    """Return the statements of a file that differ under a disguise, with PhantomDB's answers."""
    entries = tomllib.loads(path.read_text())["difference"]
    assert all(entry["reason"] for entry in entries), f"an entry of {path} has no reason"
    cases = [case for entry in entries for case in entry["cases"]]
    return {(sql, answer) for file, sql, answer in cases if file == name}


DISGUISES = {
    "trigger": Trigger,
    "policy": Policy,
    "savepoint": Savepoint,
    "partitions": Partitions,
    "warm": Warm,
}

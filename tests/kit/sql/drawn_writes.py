"""Draws tables that combine the features of the row pipeline, and sequences of writes to them.

No result depends on the order in which a statement finds its rows: triggers derive their effects
from their own row, and only a statement of one row changes a unique value.
"""

from random import Random

ROLE = "drawn_writer"
KEYS = 16
ROUTINES = """
CREATE TABLE log (id int NOT NULL, entry text);
CREATE TABLE one (id int PRIMARY KEY);
INSERT INTO one VALUES (1);
CREATE FUNCTION stable_copy(n int) RETURNS int STABLE LANGUAGE plpgsql AS $$
    BEGIN RETURN n * (SELECT id FROM one); END $$;
CREATE FUNCTION volatile_copy(n int) RETURNS int LANGUAGE plpgsql AS $$
    BEGIN RETURN n * (SELECT id FROM one); END $$;
CREATE FUNCTION audit() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
    INSERT INTO log VALUES (coalesce(NEW.id, OLD.id),
        concat_ws(' ', TG_TABLE_NAME, TG_WHEN, TG_OP, OLD, NEW.id, NEW.k, NEW.n));
    IF TG_OP = 'DELETE' THEN RETURN OLD; END IF;
    RETURN NEW;
END $$;
CREATE FUNCTION audit_statement() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
    INSERT INTO log VALUES (0, concat_ws(' ', TG_TABLE_NAME, TG_WHEN, TG_OP));
    RETURN NULL;
END $$;
CREATE FUNCTION add_constant() RETURNS trigger LANGUAGE plpgsql AS $$
    BEGIN NEW.n := NEW.n + 1; RETURN NEW; END $$;
CREATE FUNCTION add_stored() RETURNS trigger LANGUAGE plpgsql AS $$
    BEGIN NEW.n := NEW.n + (SELECT id FROM one); RETURN NEW; END $$;
CREATE FUNCTION skip() RETURNS trigger LANGUAGE plpgsql AS $$
    BEGIN PERFORM FROM one; RETURN NULL; END $$
"""
TRIGGERS = (
    "BEFORE INSERT OR UPDATE OR DELETE ON {} FOR EACH ROW EXECUTE FUNCTION audit()",
    "AFTER INSERT OR UPDATE OR DELETE ON {} FOR EACH ROW EXECUTE FUNCTION audit()",
    "AFTER UPDATE OF n ON {} FOR EACH ROW WHEN (OLD.n < NEW.n) EXECUTE FUNCTION audit()",
    "BEFORE INSERT ON {} EXECUTE FUNCTION audit_statement()",
    "AFTER INSERT ON {} EXECUTE FUNCTION audit_statement()",
    "BEFORE UPDATE ON {} FOR EACH ROW EXECUTE FUNCTION add_constant()",
    "BEFORE UPDATE ON {} FOR EACH ROW EXECUTE FUNCTION add_stored()",
    "BEFORE INSERT ON {} FOR EACH ROW WHEN (NEW.n % 7 = 0) EXECUTE FUNCTION skip()",
)
#: PostgreSQL 15 keeps a stale generated value if such a trigger changes a row that has moved.
UNPARTITIONED_TRIGGERS = (
    "BEFORE INSERT ON {} FOR EACH ROW EXECUTE FUNCTION add_constant()",
    "BEFORE INSERT ON {} FOR EACH ROW EXECUTE FUNCTION add_stored()",
)
#: The column `k` of each table references the table before it. Only `leaf` may have partitions.
TABLES = ("root", "branch", "leaf")


class Generator:
    """The tables and writes of one seed."""

    def __init__(self, seed: int) -> None:
        self.random = Random(seed)
        self.partition_column = self.random.choice([None, "id", "k"])

    def schema(self) -> list[str]:
        """Return the statements that create and fill the tables."""
        statements = [ROUTINES]
        for parent, table in zip((None, *TABLES), TABLES, strict=False):
            statements += self._table(table, parent)
            statements += self._features(table)
        return [*statements, f"GRANT ALL ON log, one, {', '.join(TABLES)} TO {ROLE}"]

    def write(self, *, may_merge: bool) -> str:
        """Return a statement. The data of a COPY follows its first line."""
        kinds = [self._insert, self._upsert, self._update, self._rekey, self._delete]
        kinds += [self._update, self._copy, self._with, self._handled]
        kinds += [self._merge] * 4 if may_merge else []
        return self.random.choice(kinds)(self.random.choice(TABLES))

    def _primary_key(self, table):
        return "id, k" if table == "leaf" and self.partition_column == "k" else "id"

    def _table(self, table, parent):
        action = self.random.choice(["CASCADE", "CASCADE", "SET NULL", "SET DEFAULT"])
        reference = f"REFERENCES {parent} ON UPDATE CASCADE ON DELETE {action}" if parent else ""
        generated = self.random.choice(["GENERATED ALWAYS AS (n * 2) STORED", "DEFAULT 0"])
        create = (
            f"CREATE TABLE {table} (id int, k int DEFAULT 0 {reference}, n int, g int {generated},"
            f" u int, PRIMARY KEY ({self._primary_key(table)}))"
        )
        if table == "leaf" and self.partition_column:
            yield f"{create} PARTITION BY RANGE ({self.partition_column})"
            yield "CREATE TABLE leaf_low PARTITION OF leaf FOR VALUES FROM (0) TO (4)"
            yield "CREATE TABLE leaf_rest PARTITION OF leaf DEFAULT"
        else:
            yield create
            if self.random.random() < 0.6:
                condition = self.random.choice(["", "WHERE u > 5"])
                yield f"CREATE UNIQUE INDEX ON {table} (u) {condition}"
        yield f"CREATE INDEX ON {table} (n)"
        yield f"INSERT INTO {table} (id, k, n, u) SELECT i, i, i, i FROM generate_series(0, 9) i"

    def _features(self, table):
        has_partitions = table == "leaf" and self.partition_column
        triggers = TRIGGERS if has_partitions else TRIGGERS + UNPARTITIONED_TRIGGERS
        for number, trigger in enumerate(self.random.sample(triggers, self.random.randrange(5))):
            yield f"CREATE TRIGGER trigger_{number} {trigger.format(table)}"
        if self.random.random() < 0.5:
            yield f"ALTER TABLE {table} ENABLE ROW LEVEL SECURITY"
            yield (
                f"CREATE POLICY drawn ON {table} USING ({self._call('id')} <> 8)"
                f" WITH CHECK ({self._call('n + g')} <> 39)"
            )

    def _call(self, value):
        forms = ["{}", "{}", "stable_copy({})", "volatile_copy({})", "(SELECT stable_copy({}))"]
        return self.random.choice(forms).format(value)

    def _rows(self, first_key=0):
        draw = self.random.randrange
        keys = self.random.sample(range(first_key, first_key + KEYS), draw(1, 4))
        return [(key, draw(6), draw(20), draw(80)) for key in keys]

    def _values(self, first_key=0):
        rows = (f"({key}, {k}, {self._call(n)}, {u})" for key, k, n, u in self._rows(first_key))
        return f"VALUES {', '.join(rows)}"

    def _filter(self):
        key = self.random.randrange(KEYS)
        conditions = [
            f"id = {self._call(key)}",
            f"{self._call('n')} % 5 = {key % 5}",
            f"n BETWEEN {key} AND {key + 2}",
            f"k IN (SELECT {self._call(key % 6)} FROM one)",
        ]
        return self.random.choice(conditions)

    def _returning(self):
        return self.random.choice(["", f" RETURNING *, {self._call('g')}"])

    def _insert(self, table):
        rows = self.random.choice(["{}", "SELECT * FROM ({}) given"]).format(self._values(10))
        return f"INSERT INTO {table} (id, k, n, u) {rows}{self._returning()}"

    def _upsert(self, table):
        value = self._call(f"({table}.n + excluded.n) % 20")
        update = f"({self._primary_key(table)}) DO UPDATE SET k = excluded.k, n = {value}"
        action = self.random.choice(["DO NOTHING", update, f"{update} WHERE {value} > 6"])
        insert = f"INSERT INTO {table} (id, k, n, u) {self._values()}"
        return f"{insert} ON CONFLICT {action}{self._returning()}"

    def _update(self, table):
        changes = [f"n = {self._call('(n + 3) % 20')}", f"k = {self._call('id % 6')}"]
        assignments = ", ".join(self.random.sample(changes, self.random.randint(1, 2)))
        return f"UPDATE {table} SET {assignments} WHERE {self._filter()}{self._returning()}"

    def _rekey(self, table):
        column = self.random.choice(["id", "id", "u"])
        new = self._call(self.random.randrange(2 * KEYS))
        old = self.random.randrange(KEYS)
        return f"UPDATE {table} SET {column} = {new} WHERE id = {old}{self._returning()}"

    def _delete(self, table):
        return f"DELETE FROM {table} WHERE id > 2 AND {self._filter()}{self._returning()}"

    def _copy(self, table):
        lines = "".join(",".join(map(str, row)) + "\n" for row in self._rows(20))
        return f"COPY {table} (id, k, n, u) FROM STDIN (FORMAT csv)\n{lines}"

    def _bare_write(self, table):
        kinds = [self._insert, self._upsert, self._update, self._rekey, self._delete]
        return self.random.choice(kinds)(table).partition(" RETURNING")[0]

    def _with(self, table):
        query = f"SELECT id, {self._call('n')} FROM written"
        main = self.random.choice([query, f"INSERT INTO log {query}", f"TABLE {table}"])
        return f"WITH written AS ({self._bare_write(table)} RETURNING *) {main}"

    def _handled(self, table):
        body = f"{self._bare_write(table)}; {self._bare_write(table)};"
        return f"DO $$ BEGIN {body} EXCEPTION WHEN OTHERS THEN INSERT INTO log VALUES (-1); END $$"

    def _merge(self, table):
        return (
            f"MERGE INTO {table} USING ({self._values()}) given (a, b, c, d) ON id = a"
            f" WHEN MATCHED AND id > 2 AND {self._call('n')} % 3 = 0 THEN DELETE"
            f" WHEN MATCHED THEN UPDATE SET k = b, n = {self._call('c')}"
            " WHEN NOT MATCHED THEN INSERT (id, k, n) VALUES (a, b, c)"
        )

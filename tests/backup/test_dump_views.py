"""A dump keeps the options and the triggers of views."""

import subprocess

from kit.clients.pg_tools import dump, run
from kit.cluster.nodes import STATEMENT_S
from kit.sql.databases import fresh_database
from kit.transactions.waiting import result

SCHEMA = """
CREATE TABLE items (id int PRIMARY KEY, price int);
CREATE VIEW priced WITH (security_barrier) AS SELECT * FROM items WHERE price > 0;
CREATE VIEW cheap AS SELECT * FROM priced WHERE price < 10 WITH CHECK OPTION;
CREATE VIEW loose WITH (security_invoker) AS
    SELECT * FROM priced WHERE price < 10 WITH LOCAL CHECK OPTION;
CREATE VIEW cents AS SELECT id, price * 100 AS price FROM items;
CREATE FUNCTION store() RETURNS trigger LANGUAGE plpgsql AS $$
    BEGIN INSERT INTO items VALUES (new.id, new.price / 100); RETURN new; END $$;
CREATE TRIGGER store INSTEAD OF INSERT ON cents FOR EACH ROW EXECUTE FUNCTION store();
CREATE TRIGGER unused AFTER DELETE ON cents EXECUTE FUNCTION store();
COMMENT ON TRIGGER store ON cents IS 'Converts the price.';
INSERT INTO cents VALUES (1, 500);
"""


def test_restored_views_take_writes(node, tmp_path):
    with fresh_database(node.pg.port, "dumped_views") as database:
        run(database, "-c", SCHEMA)
        original = dump(database)
        script = tmp_path / "dump.sql"
        subprocess.run(["pg_dump", "-f", script, database.url], check=True, timeout=STATEMENT_S)

    with fresh_database(node.pg.port, "restored_views") as database, database.connect() as db:
        run(database, "-f", str(script))
        assert dump(database) == original
        assert any("security_barrier" in line for line in original)
        assert result(db, "INSERT INTO cheap VALUES (2, 0)") == "44000"
        assert result(db, "INSERT INTO loose VALUES (2, 10)") == "44000"
        assert result(db, "INSERT INTO loose VALUES (2, 0)") == "INSERT 0 1"
        assert result(db, "INSERT INTO cents VALUES (3, 700)") == "INSERT 0 1"
        assert result(db, "TABLE items ORDER BY id") == [(1, 5), (2, 0), (3, 7)]

"""Two schemas with objects of every kind, for the tests of the system relations."""

from collections.abc import Iterator
from contextlib import contextmanager

from kit.sql.databases import Connection, fresh_database

ROLES = ["views_owner", "views_reader", '"views=""writer/"']
DEFINITIONS = """
CREATE SCHEMA shop AUTHORIZATION views_owner;
CREATE SCHEMA shop_2;
GRANT USAGE ON SCHEMA shop TO PUBLIC;
CREATE COLLATION shop.plain FROM "C";
SET ROLE views_owner;
SET search_path = shop;
CREATE TYPE mood AS ENUM ('sad', 'glad');
CREATE DOMAIN code AS varchar(7) COLLATE "C" NOT NULL DEFAULT 'x' CHECK (length(VALUE) > 0);
CREATE DOMAIN counts AS int[];
CREATE TYPE pair AS (a numeric(5, 2), b char(3), c mood, d text[], e interval day to second(2));
CREATE SEQUENCE tickets AS smallint START 3 CYCLE;
CREATE TABLE people (
    id int GENERATED ALWAYS AS IDENTITY (START 5) PRIMARY KEY, gone int NOT NULL,
    name text NOT NULL,
    code code, counts counts, moods mood[], pair pair, born date, seen timestamptz(3), wakes time,
    pause interval, term interval year, bits bit(4), weight real DEFAULT 1.5, worth numeric,
    UNIQUE NULLS NOT DISTINCT (name, born), CONSTRAINT heavy CHECK (weight > id)
);
ALTER TABLE people DROP gone;
CREATE TABLE orders (
    id bigserial PRIMARY KEY, person int REFERENCES people ON DELETE CASCADE, name text, born date,
    price int, amount int UNIQUE, total int GENERATED ALWAYS AS (price * amount) STORED,
    FOREIGN KEY (born, name) REFERENCES people (born, name) MATCH FULL ON UPDATE SET NULL DEFERRABLE
);
ALTER TABLE orders ADD CHECK (price > 0) NOT VALID;
CREATE INDEX cheap ON orders (price) WHERE price < 5;
CREATE TABLE events (day int PRIMARY KEY CHECK (day > 0)) PARTITION BY RANGE (day);
CREATE TABLE early PARTITION OF events FOR VALUES FROM (1) TO (9);
CREATE FUNCTION twice(n int DEFAULT 2) RETURNS int IMMUTABLE STRICT LANGUAGE sql AS 'SELECT 2 * n';
CREATE FUNCTION listed(orders, code, anyelement) RETURNS TABLE (m mood, n int[])
    LANGUAGE plpgsql SECURITY DEFINER AS 'BEGIN END';
CREATE FUNCTION noted() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NEW; END';
CREATE PROCEDURE tidy(INOUT n int, VARIADIC rest text[]) LANGUAGE plpgsql AS 'BEGIN END';
CREATE TRIGGER b BEFORE INSERT OR UPDATE OF price, amount ON orders FOR EACH ROW
    WHEN (NEW.name <> 'x') EXECUTE FUNCTION noted(' EXECUTE FUNCTION y');
CREATE TRIGGER a BEFORE INSERT ON orders FOR EACH ROW EXECUTE FUNCTION noted();
CREATE TRIGGER c AFTER DELETE ON orders REFERENCING OLD TABLE AS o EXECUTE FUNCTION noted();
CREATE VIEW sales AS SELECT p.name, twice(twice(o.total)) AS sum, o.id, o.price
    FROM people p JOIN orders o ON o.person = p.id;
CREATE VIEW large AS SELECT DISTINCT name FROM sales JOIN orders USING (id, name) WHERE sum > 9;
CREATE VIEW counted AS SELECT count(*) FROM events;
CREATE TRIGGER d INSTEAD OF INSERT ON sales FOR EACH ROW EXECUTE FUNCTION noted();
CREATE TABLE labels (size int CHECK (twice(size) > 0), words text[] COLLATE plain);
CREATE FUNCTION drawn() RETURNS int[] RETURN ARRAY[twice()];
CREATE MATERIALIZED VIEW names AS SELECT name FROM people;
CREATE POLICY own ON orders FOR UPDATE TO views_reader, views_owner USING (price > 1);
CREATE POLICY open ON orders AS RESTRICTIVE WITH CHECK (price > 2);
COMMENT ON CONSTRAINT heavy ON people IS 'a check';
COMMENT ON INDEX people_pkey IS 'a key';
COMMENT ON POLICY own ON orders IS 'a policy';
COMMENT ON TYPE pair IS 'a type';
GRANT SELECT ON people, sales, tickets TO views_reader WITH GRANT OPTION;
GRANT UPDATE ON orders TO "views=""writer/";
GRANT DELETE ON events TO PUBLIC;
REVOKE ALL ON FUNCTION twice FROM PUBLIC;
GRANT EXECUTE ON FUNCTION drawn TO views_reader WITH GRANT OPTION;
GRANT USAGE ON tickets TO "views=""writer/";
ALTER DEFAULT PRIVILEGES IN SCHEMA shop GRANT SELECT ON TABLES TO views_reader;
RESET ROLE;
RESET search_path;
GRANT pg_checkpoint TO views_reader WITH ADMIN OPTION;
CREATE TABLE shop_2.orders (
    id int PRIMARY KEY REFERENCES shop.people, code shop.code, mood shop.mood
)
"""


@contextmanager
def shop(port: int) -> Iterator[Connection]:
    """Give a session in a new database that has the definitions."""
    with fresh_database(port, "system_relations") as database, database.connect() as db:
        for role in ROLES:
            db.execute(f"CREATE ROLE {role}")
        for statement in DEFINITIONS.split(";\n"):
            db.execute(statement)
        db.execute("SET search_path = information_schema")
        yield db
        db.execute("DROP SCHEMA shop, shop_2 CASCADE")
        db.execute(f"DROP ROLE {', '.join(ROLES)}")

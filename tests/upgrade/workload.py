"""What `record.py` writes into a release's cluster, and the queries that read all of it back."""

#: Run twice, in the schemas `flushed` and `logged`.
OBJECTS = """
CREATE SCHEMA {s};
SET search_path = {s};
CREATE TYPE mood AS ENUM ('sad', 'happy');
ALTER TYPE mood ADD VALUE 'calm' BEFORE 'happy';
CREATE SEQUENCE tickets START 100 INCREMENT 5;
CREATE TABLE people (
    id serial PRIMARY KEY, name text NOT NULL UNIQUE, mood mood DEFAULT 'calm',
    ticket bigint DEFAULT nextval('{s}.tickets'), age int CHECK (age >= 0), gone text);
INSERT INTO people (name, mood, age) VALUES ('Ada', 'happy', 36), ('Zoë 数据', 'sad', NULL);
INSERT INTO people (name, age) SELECT 'p' || n, n FROM generate_series(1, 50) n;
ALTER TABLE people DROP COLUMN gone;
ALTER TABLE people ADD COLUMN city text DEFAULT 'Oslo';
CREATE INDEX people_age ON people (age DESC) WHERE age > 10;
CREATE UNIQUE INDEX people_lower ON people (lower(name));
UPDATE people SET age = age + 100 WHERE id % 7 = 0;
DELETE FROM people WHERE id % 10 = 0;
COMMENT ON TABLE people IS 'who is who';
CREATE TABLE orders (
    id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    person int REFERENCES people ON DELETE CASCADE, total numeric(8, 2));
INSERT INTO orders (person, total) SELECT id, id * 1.25 FROM people;
CREATE VIEW spending AS
    SELECT mood, sum(total) AS total FROM people JOIN orders ON person = people.id GROUP BY mood;
CREATE TABLE types (
    b bool, s int2, l int8, r real, f float8, n numeric, v varchar(9), c char(3), y bytea, d date,
    t time, ts timestamp, tz timestamptz, i interval, u uuid, j json, jb jsonb, a int[], m mood[]);
INSERT INTO types VALUES (
    true, -32768, 9223372036854775807, 1.5, 'NaN', -12345.678900, 'näive', 'c', '\\x00ff',
    '2000-02-29', '23:59:59.999999', '1970-01-01 00:00', 'infinity', '1 year 2 days 3 seconds',
    'a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11', '[1,  2]', '["b", null, 1.50]', ARRAY[1, NULL],
    ARRAY['sad']::mood[]);
INSERT INTO types DEFAULT VALUES;
CREATE TABLE rewritten (k int PRIMARY KEY, v int);
INSERT INTO rewritten VALUES (1, 1);
TRUNCATE rewritten;
INSERT INTO rewritten VALUES (2, 2);
ALTER TABLE rewritten ALTER COLUMN v TYPE text;
CREATE TABLE dropped AS SELECT 1 AS k;
DROP TABLE dropped;
CREATE ROLE {s}_readers;
CREATE ROLE {s}_user LOGIN PASSWORD 'secret' IN ROLE {s}_readers;
ALTER ROLE {s}_user SET statement_timeout = '77s';
GRANT USAGE ON SCHEMA {s} TO {s}_readers;
GRANT SELECT ON spending TO {s}_readers;
ANALYZE people;
-- Transactions over 2 MiB are written as intents: one commits, one is rolled back.
CREATE TABLE large (k int PRIMARY KEY, v text);
BEGIN;
INSERT INTO large SELECT n, repeat('c', 4000) || n FROM generate_series(1, 600) n;
COMMIT;
BEGIN;
UPDATE large SET v = repeat('r', 4000);
ROLLBACK;
CREATE TABLE accounts (id int PRIMARY KEY, email text UNIQUE, region int, balance int);
INSERT INTO accounts SELECT n, 'a' || n, n % 2, 100 FROM generate_series(1, 40) n;
SELECT create_distributed_table('accounts', 'id', shard_count => 4);
CREATE TABLE regions (id int PRIMARY KEY, name text);
SELECT create_reference_table('regions');
INSERT INTO regions VALUES (0, 'north'), (1, 'south');
UPDATE accounts SET balance = balance + id WHERE id % 3 = 0;
DELETE FROM accounts WHERE id % 10 = 0;
CREATE DATABASE {s}_db;
\\connect {s}_db
CREATE TABLE elsewhere AS SELECT '{s}' AS name;
"""
#: Fills the memtable, so that everything before it is flushed to table files.
FILLER = """
CREATE TABLE filler (k int PRIMARY KEY, v text);
INSERT INTO filler SELECT n, repeat('f', 8000) FROM generate_series(1, 1000) n;
"""
#: Changes of flushed rows that are only in the log.
CHANGES = """
UPDATE flushed.people SET city = 'Lima' WHERE id < 5;
DELETE FROM flushed.people WHERE id = 11;
UPDATE flushed.accounts SET balance = 0 WHERE id < 5;
"""
#: A large transaction that is still open when the nodes end.
UNFINISHED = "BEGIN; UPDATE logged.large SET v = repeat('u', 4000);"

#: Each is run for both schemas.
QUERIES = [
    "SELECT * FROM {s}.people ORDER BY id",
    "SELECT id FROM {s}.people WHERE age > 100 ORDER BY age DESC",
    "SELECT id FROM {s}.people WHERE lower(name) = 'ada'",
    "SELECT id FROM {s}.people WHERE name = 'p7'",
    "SELECT * FROM {s}.orders ORDER BY id",
    "SELECT * FROM {s}.spending ORDER BY mood",
    "SELECT * FROM {s}.types ORDER BY b",
    "SELECT * FROM {s}.rewritten",
    "SELECT * FROM {s}.accounts ORDER BY id",
    "SELECT balance FROM {s}.accounts WHERE id = 9",
    "SELECT id FROM {s}.accounts WHERE email = 'a7'",
    (
        "SELECT name, sum(balance) FROM {s}.accounts JOIN {s}.regions r ON r.id = region"
        " GROUP BY 1 ORDER BY 1"
    ),
    "SELECT count(*), md5(string_agg(v, '' ORDER BY k)) FROM {s}.large",
    "SELECT tablename FROM pg_tables WHERE schemaname = '{s}' ORDER BY 1",
    "SELECT indexname FROM pg_indexes WHERE schemaname = '{s}' ORDER BY 1",
    "SELECT obj_description('{s}.people'::regclass, 'pg_class')",
    "SELECT rolname, rolcanlogin FROM pg_roles WHERE rolname LIKE '{s}%' ORDER BY 1",
    "SELECT rolpassword FROM pg_authid WHERE rolname = '{s}_user'",
]
SCHEMAS = ("flushed", "logged")
ALL_QUERIES = [query.format(s=schema) for schema in SCHEMAS for query in QUERIES] + [
    "SELECT count(*), sum(length(v)) FROM filler"
]

-- What each application finds in its database.
CREATE TYPE mood AS ENUM ('sad', 'ok', 'happy');
CREATE TABLE accounts (
    id serial PRIMARY KEY,
    name varchar(20) NOT NULL UNIQUE,
    balance numeric(10, 2) NOT NULL DEFAULT 0 CHECK (balance >= 0)
);
COMMENT ON TABLE accounts IS 'who has what';
COMMENT ON COLUMN accounts.name IS 'as it is printed';
CREATE TABLE entries (
    id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    account int NOT NULL REFERENCES accounts ON DELETE CASCADE,
    note text
);
CREATE INDEX entries_by_account ON entries (account, id DESC);
CREATE INDEX entries_by_note ON entries (lower(note)) WHERE note IS NOT NULL;
CREATE TABLE things (
    id uuid PRIMARY KEY, data jsonb, numbers int[], words text[], moment timestamptz,
    clock timestamp(3), day date, bytes bytea, amount numeric, flag bool, ratio float8,
    span interval, mood mood
);
CREATE VIEW rich AS SELECT id, name FROM accounts WHERE balance > 100;
CREATE SCHEMA archive;
CREATE TABLE archive.years (year int2, code char(2), PRIMARY KEY (code, year));
GRANT SELECT ON accounts TO PUBLIC;
INSERT INTO accounts (name, balance) VALUES ('ann', 100), ('bob', 200);

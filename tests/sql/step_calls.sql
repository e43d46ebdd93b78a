# A function that a rewrite or a refresh calls obeys the rules that the step itself is exempt from.
CREATE ROLE step_app

CREATE SCHEMA steps AUTHORIZATION step_app

SET search_path = steps

CREATE TABLE notes (id int PRIMARY KEY, who text)

INSERT INTO notes VALUES (1, 'step_app'), (2, 'other')

ALTER TABLE notes ENABLE ROW LEVEL SECURITY

CREATE POLICY own ON notes USING (who = current_user)

GRANT ALL ON notes TO step_app

SET ROLE step_app

CREATE TABLE mine (id int PRIMARY KEY, n int)

INSERT INTO mine VALUES (1, 1), (2, 2)

CREATE FUNCTION seen() RETURNS bigint LANGUAGE sql AS 'SELECT count(*) FROM notes'

CREATE FUNCTION inlined(int) RETURNS bigint LANGUAGE sql STABLE AS 'SELECT count(*) FROM notes WHERE id = $1'

CREATE FUNCTION wiped() RETURNS int LANGUAGE sql AS 'DELETE FROM notes; SELECT 0'

ALTER TABLE mine ADD a bigint DEFAULT seen(), ALTER n TYPE bigint USING inlined(id)

ALTER TABLE mine ADD b int DEFAULT wiped()

TABLE mine

RESET ROLE

TABLE notes

# Partitions.
CREATE TABLE parted (id int PRIMARY KEY, v int) PARTITION BY LIST (id)

CREATE TABLE parted_1 PARTITION OF parted FOR VALUES IN (1, 2)

INSERT INTO parted VALUES (1, 10), (2, 20)

CREATE FUNCTION total(int) RETURNS bigint LANGUAGE sql STABLE AS 'SELECT sum(v) FROM parted WHERE id = $1'

ALTER TABLE mine ALTER n TYPE int USING total(id) + seen()

TABLE mine

# Checks, triggers and foreign keys.
CREATE TABLE accounts (id int CHECK (id >= 0), mark text)

ALTER TABLE accounts ADD FOREIGN KEY (id) REFERENCES notes NOT VALID

CREATE FUNCTION marked() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN new.mark = tg_op; RETURN new; END'

CREATE TRIGGER marked BEFORE INSERT ON accounts FOR EACH ROW EXECUTE FUNCTION marked()

CREATE FUNCTION opened(int) RETURNS text LANGUAGE sql AS 'INSERT INTO accounts VALUES ($1) RETURNING mark'

ALTER TABLE mine ADD c text DEFAULT opened(-5)

ALTER TABLE mine ADD c text DEFAULT opened(5)

ALTER TABLE mine ADD c text DEFAULT opened(2)

TABLE mine

# The step itself keeps its exemptions.
UPDATE accounts SET mark = 'kept'

ALTER TABLE accounts ADD seen bigint DEFAULT seen()

TABLE accounts

# A refresh.
CREATE MATERIALIZED VIEW other AS SELECT 1 AS n

CREATE FUNCTION run(text) RETURNS int LANGUAGE plpgsql AS 'BEGIN EXECUTE $1; RETURN 1; END'

CREATE MATERIALIZED VIEW writing AS SELECT run('DELETE FROM other')

CREATE MATERIALIZED VIEW hiding AS SELECT run('CREATE TEMP TABLE notes (n int)')

CREATE MATERIALIZED VIEW setting AS SELECT run('SET search_path = public')

SHOW search_path

RESET search_path

SET client_min_messages = warning

DROP SCHEMA steps CASCADE

DROP ROLE step_app

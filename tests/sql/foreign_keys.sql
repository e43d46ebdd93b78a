# Foreign keys: what they refuse, what goes with what, and how they are made and dropped.

CREATE TABLE parents (id int PRIMARY KEY, code text UNIQUE, a int, b int, UNIQUE (a, b))

INSERT INTO parents VALUES (1, 'one', 1, 1), (2, 'two', 1, 2), (3, 'three', 2, 1), (4, NULL, NULL, 1)

CREATE TABLE children (id int PRIMARY KEY, parent int REFERENCES parents, code text REFERENCES parents (code) ON DELETE SET NULL ON UPDATE CASCADE)

INSERT INTO children VALUES (1, 1, 'one'), (2, NULL, NULL), (3, 2, NULL)

INSERT INTO children VALUES (4, 9, NULL)

INSERT INTO children VALUES (4, 1, 'nine')

INSERT INTO children SELECT n, 9, NULL FROM generate_series(10, 10) n

INSERT INTO children SELECT n, 3, 'three' FROM generate_series(10, 11) n RETURNING id

UPDATE children SET parent = 9 WHERE id = 1

UPDATE children SET parent = 3, code = 'three' WHERE id = 1 RETURNING *

UPDATE children SET id = 5 WHERE id = 3 RETURNING *

DELETE FROM parents WHERE id = 2

DELETE FROM parents WHERE id = 3

UPDATE parents SET id = 20 WHERE id = 2

UPDATE parents SET id = 40 WHERE id = 4 RETURNING *

UPDATE parents SET a = 7 WHERE id = 2 RETURNING *

UPDATE parents SET code = 'THREE' WHERE id = 3

SELECT * FROM children ORDER BY id

UPDATE children SET parent = NULL WHERE parent = 3

DELETE FROM parents WHERE id = 3

SELECT * FROM children ORDER BY id

DELETE FROM parents WHERE id = 40

INSERT INTO children VALUES (1, 9, NULL) ON CONFLICT DO NOTHING

INSERT INTO children VALUES (1, 2, NULL) ON CONFLICT (id) DO UPDATE SET parent = 9

INSERT INTO children VALUES (1, 2, NULL) ON CONFLICT (id) DO UPDATE SET parent = excluded.parent RETURNING *

# What refers to itself, and rows of one statement that refer to each other.

CREATE TABLE tree (id int PRIMARY KEY, up int REFERENCES tree ON DELETE CASCADE)

INSERT INTO tree VALUES (2, 1), (1, NULL), (3, 2), (4, 3), (5, 1)

INSERT INTO tree VALUES (7, 6), (8, 7)

INSERT INTO tree SELECT n, n + 1 FROM generate_series(20, 22) n UNION ALL SELECT 23, NULL

DELETE FROM tree WHERE id = 2

SELECT * FROM tree ORDER BY id

DELETE FROM tree WHERE id IN (23, 21)

UPDATE tree SET id = 10 WHERE id = 1

SELECT * FROM tree ORDER BY id

TRUNCATE tree

# Each action, over several columns.

CREATE TABLE goes (n int, a int, b int, FOREIGN KEY (a, b) REFERENCES parents (a, b) ON DELETE CASCADE ON UPDATE CASCADE)

CREATE TABLE stays (n int PRIMARY KEY, b int, a int, CONSTRAINT own_name FOREIGN KEY (b, a) REFERENCES parents (b, a) ON DELETE RESTRICT ON UPDATE SET NULL)

INSERT INTO goes VALUES (1, 1, 1), (2, 1, NULL), (3, NULL, 9), (4, 7, 2)

INSERT INTO goes VALUES (5, 1, 9)

INSERT INTO stays VALUES (1, 1, 1)

DELETE FROM parents WHERE a = 1

UPDATE parents SET a = 11, b = 12 WHERE a = 1

SELECT * FROM goes ORDER BY n

SELECT * FROM stays

DELETE FROM parents WHERE a = 7

# A chain of tables.

CREATE TABLE first (id int PRIMARY KEY)

CREATE TABLE second (id int PRIMARY KEY REFERENCES first ON DELETE CASCADE ON UPDATE CASCADE)

CREATE TABLE third (id int UNIQUE REFERENCES second ON DELETE CASCADE ON UPDATE CASCADE, v int)

CREATE INDEX ON third (v)

INSERT INTO first VALUES (1), (2), (3)

INSERT INTO second SELECT id FROM first

INSERT INTO third SELECT id, id * 10 FROM second

UPDATE first SET id = 100 WHERE id = 1

SELECT * FROM third ORDER BY id

SELECT id FROM third WHERE v = 10

DELETE FROM first WHERE id < 100

SELECT f.id, s.id, t.id, t.v FROM first f LEFT JOIN second s USING (id) LEFT JOIN third t USING (id) ORDER BY 1

SELECT count(*) FROM third WHERE v = 20

TRUNCATE first

TRUNCATE first, second, third

INSERT INTO third VALUES (1, 1)

DROP TABLE first

DROP TABLE second, first

DROP TABLE first CASCADE

INSERT INTO second VALUES (1)

INSERT INTO third VALUES (1, 1), (2, 1)

DROP TABLE third, second

# How they are made over rows that are there, and dropped.

CREATE TABLE later (id int PRIMARY KEY, parent int, other int)

INSERT INTO later VALUES (1, 2, 9), (2, NULL, 2)

ALTER TABLE later ADD FOREIGN KEY (other) REFERENCES parents

ALTER TABLE later ADD FOREIGN KEY (parent) REFERENCES parents (id)

ALTER TABLE later ADD CONSTRAINT later_parent_fkey FOREIGN KEY (parent) REFERENCES parents

ALTER TABLE later ADD COLUMN third int REFERENCES parents ON DELETE CASCADE

INSERT INTO later VALUES (3, 9, NULL, NULL)

DELETE FROM parents WHERE id = 2

ALTER TABLE later ADD FOREIGN KEY (nothing) REFERENCES parents

ALTER TABLE later ADD FOREIGN KEY (parent) REFERENCES parents (nothing)

ALTER TABLE later ADD FOREIGN KEY (parent) REFERENCES parents (a)

ALTER TABLE later ADD FOREIGN KEY (parent, other) REFERENCES parents (id)

ALTER TABLE later ADD FOREIGN KEY (parent) REFERENCES nothing

ALTER TABLE later ADD FOREIGN KEY (parent) REFERENCES goes

ALTER TABLE later ADD FOREIGN KEY (parent) REFERENCES parents (code)

CREATE TABLE wrong (a int REFERENCES nothing)

CREATE TABLE wrong (a text REFERENCES parents)

SELECT conname, contype, conkey, confkey, confupdtype, confdeltype, confrelid::regclass::text, pg_get_constraintdef(oid) FROM pg_constraint WHERE contype = 'f' AND conrelid IN ('later'::regclass, 'stays'::regclass, 'goes'::regclass, 'children'::regclass) ORDER BY 1

SELECT constraint_name, unique_constraint_name, match_option, update_rule, delete_rule FROM information_schema.referential_constraints WHERE constraint_name LIKE 'children%' OR constraint_name = 'own_name' ORDER BY 1

SELECT constraint_name, column_name, ordinal_position, position_in_unique_constraint FROM information_schema.key_column_usage WHERE table_name IN ('stays', 'children') ORDER BY 1, 3

SELECT constraint_name, table_name, column_name FROM information_schema.constraint_column_usage WHERE constraint_name IN ('own_name', 'later_parent_fkey') ORDER BY 1, 3

SELECT constraint_name, constraint_type FROM information_schema.table_constraints WHERE table_name = 'later' AND constraint_type <> 'CHECK' ORDER BY 1

ALTER TABLE parents DROP CONSTRAINT parents_code_key

ALTER TABLE parents DROP COLUMN code

ALTER TABLE parents DROP CONSTRAINT parents_code_key CASCADE

ALTER TABLE later DROP CONSTRAINT later_parent_fkey

INSERT INTO later VALUES (4, 99, NULL, NULL)

ALTER TABLE later RENAME CONSTRAINT later_third_fkey TO renamed

ALTER TABLE later DROP COLUMN third

TRUNCATE parents

DROP TABLE parents

TRUNCATE parents CASCADE

SELECT count(*) FROM goes

# In a transaction.

BEGIN

CREATE TABLE young (id int PRIMARY KEY)

CREATE TABLE younger (id int REFERENCES young)

INSERT INTO young VALUES (1)

INSERT INTO younger VALUES (1)

SAVEPOINT s

DELETE FROM young

ROLLBACK TO s

DELETE FROM younger

DELETE FROM young

COMMIT

DROP TABLE young, younger

DROP TABLE IF EXISTS parents, children, goes, stays, later CASCADE

# What a row gets by default when its parent goes, and then has to refer to.

CREATE TABLE houses (id int PRIMARY KEY, street int, number int, UNIQUE (street, number))

INSERT INTO houses VALUES (0, 1, 1), (1, 1, 2), (2, 2, 2), (3, 3, 3)

CREATE TABLE tenants (id int PRIMARY KEY, house int DEFAULT 0 REFERENCES houses ON DELETE SET DEFAULT ON UPDATE SET DEFAULT)

INSERT INTO tenants VALUES (1, 1), (2, 2), (3, 0), (4, NULL)

DELETE FROM houses WHERE id = 1

UPDATE houses SET id = 7 WHERE id = 2

SELECT * FROM tenants ORDER BY id

DELETE FROM houses WHERE id = 0

UPDATE houses SET id = 8 WHERE id = 0

ALTER TABLE tenants ALTER house SET DEFAULT 77

DELETE FROM houses WHERE id = 0

ALTER TABLE tenants ALTER house DROP DEFAULT

DELETE FROM houses WHERE id = 0

SELECT * FROM tenants ORDER BY id

CREATE TABLE owners (id int PRIMARY KEY, street int DEFAULT 3, number int DEFAULT 3, FOREIGN KEY (street, number) REFERENCES houses (street, number) ON DELETE SET NULL (number))

INSERT INTO houses VALUES (5, 5, 5), (6, 6, 6)

INSERT INTO owners VALUES (1, 5, 5), (2, 6, 6)

DELETE FROM houses WHERE id = 5

UPDATE houses SET number = 7 WHERE id = 6

SELECT * FROM owners ORDER BY id

CREATE TABLE guests (id int PRIMARY KEY, street int DEFAULT 3, number int DEFAULT 3, FOREIGN KEY (street, number) REFERENCES houses (street, number) ON DELETE SET DEFAULT (number, street, number) ON UPDATE SET NULL)

INSERT INTO guests VALUES (1, 6, 6), (2, 6, 6)

DELETE FROM owners

DELETE FROM houses WHERE id = 6

SELECT * FROM guests ORDER BY id

UPDATE houses SET number = 7 WHERE id = 3

SELECT * FROM guests ORDER BY id

SELECT conname, confdeltype, confupdtype, confdelsetcols, pg_get_constraintdef(oid) FROM pg_constraint WHERE conname IN ('owners_street_number_fkey', 'guests_street_number_fkey', 'tenants_house_fkey') ORDER BY 1

CREATE TABLE wrong (a int, house int REFERENCES houses ON DELETE SET NULL (a))

CREATE TABLE wrong (a int, house int REFERENCES houses ON DELETE SET DEFAULT (nothing))

# Rows that change with their parents are what their own table lets in.

CREATE TABLE keepers (id int PRIMARY KEY, house int REFERENCES houses ON DELETE SET NULL ON UPDATE CASCADE, CHECK (house IS NOT NULL AND house < 100))

INSERT INTO houses VALUES (9, 9, 9)

INSERT INTO keepers VALUES (1, 9)

DELETE FROM houses WHERE id = 9

UPDATE houses SET id = 900 WHERE id = 9

UPDATE houses SET id = 90 WHERE id = 9

SELECT * FROM keepers

DROP TABLE keepers, guests, owners, tenants, houses

# Foreign keys that are looked at when the transaction commits.

CREATE TABLE teams (id int PRIMARY KEY, code int UNIQUE)

CREATE TABLE players (id int PRIMARY KEY, team int REFERENCES teams DEFERRABLE INITIALLY DEFERRED, code int CONSTRAINT by_code REFERENCES teams (code) ON UPDATE CASCADE DEFERRABLE)

BEGIN

INSERT INTO players VALUES (1, 1, NULL)

INSERT INTO players SELECT 2, 2, NULL

INSERT INTO teams VALUES (1, 1), (2, 2)

COMMIT

BEGIN

INSERT INTO players VALUES (3, 3, NULL), (4, 4, NULL)

COMMIT

SELECT * FROM players ORDER BY id

BEGIN

INSERT INTO players VALUES (3, 1, 7)

COMMIT

INSERT INTO players VALUES (3, 3, NULL); INSERT INTO teams VALUES (3, 3)

INSERT INTO players VALUES (4, 4, NULL); SELECT 1

SELECT * FROM players ORDER BY id

BEGIN

DELETE FROM teams WHERE id = 1

INSERT INTO teams VALUES (1, 10)

COMMIT

BEGIN

DELETE FROM teams WHERE id = 2

COMMIT

BEGIN

UPDATE teams SET id = id + 10

UPDATE players SET team = team + 10

COMMIT

SELECT * FROM teams ORDER BY id

BEGIN

UPDATE teams SET id = 1 WHERE id = 11

DELETE FROM players WHERE team = 11

COMMIT

BEGIN

UPDATE teams SET id = 2 WHERE id = 12

SET CONSTRAINTS ALL IMMEDIATE

COMMIT

# What a savepoint takes back owes nothing, and what it brings back does.

BEGIN

SAVEPOINT a

INSERT INTO players VALUES (5, 5, NULL)

ROLLBACK TO a

COMMIT

BEGIN

INSERT INTO players VALUES (5, 5, NULL)

SAVEPOINT a

INSERT INTO teams VALUES (5, 5)

SET CONSTRAINTS ALL IMMEDIATE

INSERT INTO players VALUES (6, 6, NULL)

ROLLBACK TO a

INSERT INTO players VALUES (6, 6, NULL)

COMMIT

SELECT * FROM players ORDER BY id

# When they are looked at is said for each, or for all.

BEGIN

SET CONSTRAINTS by_code DEFERRED

INSERT INTO players VALUES (7, 12, 77)

SET CONSTRAINTS players_team_fkey IMMEDIATE

INSERT INTO players VALUES (8, 99, NULL)

ROLLBACK

BEGIN

SET CONSTRAINTS ALL DEFERRED

INSERT INTO players VALUES (7, 12, 77)

SET CONSTRAINTS public.players_team_fkey IMMEDIATE

SET CONSTRAINTS by_code IMMEDIATE

SELECT 1

COMMIT

BEGIN

SET CONSTRAINTS ALL DEFERRED

INSERT INTO players VALUES (7, 12, 77)

UPDATE players SET code = NULL WHERE code = 77

UPDATE teams SET code = 78 WHERE id = 12

COMMIT

SELECT * FROM players ORDER BY id

SET CONSTRAINTS ALL DEFERRED

SET CONSTRAINTS players_pkey IMMEDIATE

BEGIN

SET CONSTRAINTS nothing DEFERRED

ROLLBACK

BEGIN

SET CONSTRAINTS players_pkey DEFERRED

ROLLBACK

BEGIN

SET CONSTRAINTS nowhere.by_code DEFERRED

ROLLBACK

# RESTRICT does not wait, nor does what follows from a parent that goes.

CREATE TABLE fans (id int PRIMARY KEY, team int REFERENCES teams ON DELETE RESTRICT ON UPDATE SET NULL DEFERRABLE INITIALLY DEFERRED)

INSERT INTO fans VALUES (1, 12)

BEGIN

DELETE FROM teams WHERE id = 12

ROLLBACK

BEGIN

DELETE FROM players

UPDATE teams SET id = 14 WHERE id = 12

SELECT * FROM fans

COMMIT

SELECT conname, condeferrable, condeferred, pg_get_constraintdef(oid) FROM pg_constraint WHERE conname IN ('players_team_fkey', 'by_code', 'fans_team_fkey') ORDER BY 1

SELECT constraint_name, is_deferrable, initially_deferred FROM information_schema.table_constraints WHERE constraint_name IN ('players_team_fkey', 'by_code', 'fans_team_fkey', 'players_pkey') ORDER BY 1

CREATE TABLE wrong (a int REFERENCES teams DEFERRABLE NOT DEFERRABLE)

CREATE TABLE wrong (a int REFERENCES teams INITIALLY DEFERRED INITIALLY IMMEDIATE)

CREATE TABLE wrong (a int REFERENCES teams NOT DEFERRABLE INITIALLY DEFERRED)

CREATE TABLE wrong (a int, FOREIGN KEY (a) REFERENCES teams NOT DEFERRABLE INITIALLY DEFERRED)

# Rows that refer to themselves, of a temporary table that is emptied by each commit.

CREATE TEMPORARY TABLE chain (id int PRIMARY KEY, next int) ON COMMIT DELETE ROWS

ALTER TABLE chain ADD FOREIGN KEY (next) REFERENCES chain DEFERRABLE INITIALLY DEFERRED

BEGIN

INSERT INTO chain VALUES (1, 2)

INSERT INTO chain VALUES (2, 1)

COMMIT

BEGIN

INSERT INTO chain VALUES (1, 2)

COMMIT

ALTER TABLE players ALTER CONSTRAINT players_team_fkey NOT DEFERRABLE, ALTER CONSTRAINT by_code DEFERRABLE INITIALLY DEFERRED

SELECT conname, pg_get_constraintdef(oid) FROM pg_constraint WHERE conname IN ('players_team_fkey', 'by_code') ORDER BY 1

BEGIN

INSERT INTO players VALUES (9, NULL, 99)

INSERT INTO players VALUES (10, 99, NULL)

ROLLBACK

ALTER TABLE players ALTER CONSTRAINT players_pkey DEFERRABLE

ALTER TABLE players ALTER CONSTRAINT nothing DEFERRABLE

DROP TABLE chain, fans, players, teams

# MATCH FULL: NULL in all columns, or in none.

CREATE TABLE squares (x int, y int, PRIMARY KEY (x, y))

INSERT INTO squares VALUES (1, 1), (1, 2)

CREATE TABLE stones (id int PRIMARY KEY, x int, y int, FOREIGN KEY (y, x) REFERENCES squares (y, x) MATCH FULL ON DELETE SET NULL (x))

INSERT INTO stones VALUES (1, 1, 1), (2, NULL, NULL)

INSERT INTO stones VALUES (3, 1, NULL)

INSERT INTO stones SELECT 3, NULL, 1

INSERT INTO stones VALUES (3, 1, 3)

INSERT INTO stones VALUES (1, 1, NULL) ON CONFLICT DO NOTHING

UPDATE stones SET x = 1 WHERE id = 2

UPDATE stones SET x = 1, y = 2 WHERE id = 2

DELETE FROM squares WHERE y = 1

UPDATE stones SET x = NULL, y = NULL

DELETE FROM squares WHERE y = 1

CREATE TABLE marks (x int, y int)

INSERT INTO marks VALUES (1, NULL)

ALTER TABLE marks ADD FOREIGN KEY (x, y) REFERENCES squares MATCH FULL

UPDATE marks SET y = 2

ALTER TABLE marks ADD FOREIGN KEY (x, y) REFERENCES squares MATCH FULL DEFERRABLE INITIALLY DEFERRED

BEGIN

UPDATE marks SET x = NULL

INSERT INTO marks VALUES (NULL, 2)

UPDATE marks SET x = 1 WHERE x IS NULL

COMMIT

BEGIN

INSERT INTO marks VALUES (NULL, 2)

COMMIT

SELECT * FROM marks

SELECT conname, confmatchtype, pg_get_constraintdef(oid) FROM pg_constraint WHERE conname IN ('stones_y_x_fkey', 'marks_x_y_fkey') ORDER BY 1

SELECT constraint_name, match_option FROM information_schema.referential_constraints WHERE constraint_name IN ('stones_y_x_fkey', 'marks_x_y_fkey') ORDER BY 1

DROP TABLE marks, stones, squares

# NOT VALID: what holds of new rows, and of all once that was looked at.

CREATE TABLE plants (id int PRIMARY KEY)

INSERT INTO plants VALUES (1), (2)

CREATE TABLE leaves (id int PRIMARY KEY, plant int, size int)

INSERT INTO leaves VALUES (1, 1, 1), (2, 9, -1)

ALTER TABLE leaves ADD FOREIGN KEY (plant) REFERENCES plants NOT VALID

ALTER TABLE leaves ADD CONSTRAINT large CHECK (size > 0) NOT VALID, ADD CONSTRAINT small CHECK (size < 100)

INSERT INTO leaves VALUES (3, 9, 1)

INSERT INTO leaves VALUES (3, 1, -1)

UPDATE leaves SET size = 2 WHERE id = 2

UPDATE leaves SET plant = 8 WHERE id = 2

DELETE FROM plants WHERE id = 1

SELECT conname, convalidated, pg_get_constraintdef(oid), pg_get_constraintdef(oid, true) FROM pg_constraint WHERE conrelid = 'leaves'::regclass ORDER BY 1

ALTER TABLE leaves VALIDATE CONSTRAINT leaves_plant_fkey

ALTER TABLE leaves VALIDATE CONSTRAINT large

UPDATE leaves SET size = 0 WHERE id = 2

UPDATE leaves SET plant = 2 WHERE id = 2

ALTER TABLE leaves VALIDATE CONSTRAINT leaves_plant_fkey, VALIDATE CONSTRAINT large

ALTER TABLE leaves VALIDATE CONSTRAINT large

ALTER TABLE leaves VALIDATE CONSTRAINT leaves_pkey

ALTER TABLE leaves VALIDATE CONSTRAINT nothing

SELECT conname, convalidated, pg_get_constraintdef(oid) FROM pg_constraint WHERE conrelid = 'leaves'::regclass ORDER BY 1

ALTER TABLE leaves ADD CONSTRAINT odd CHECK (size % 2 = 1) NOT VALID

ALTER TABLE leaves VALIDATE CONSTRAINT odd

CREATE TABLE buds (a int, FOREIGN KEY (a) REFERENCES plants NOT VALID, CHECK (a > 0) NOT VALID)

SELECT conname, convalidated FROM pg_constraint WHERE conrelid = 'buds'::regclass ORDER BY 1

DROP TABLE buds, leaves, plants

# A table that both references and is referenced.

CREATE TABLE region (id int PRIMARY KEY)

CREATE TABLE depot (id int PRIMARY KEY, region int REFERENCES region, note text)

CREATE TABLE shelf_of_depot (id int PRIMARY KEY, depot int REFERENCES depot ON UPDATE CASCADE)

INSERT INTO region VALUES (1), (2)

INSERT INTO depot VALUES (7, 1)

INSERT INTO shelf_of_depot VALUES (1, 7)

UPDATE depot SET region = 2 RETURNING *

UPDATE depot SET region = 3

INSERT INTO depot VALUES (7, 1, 'a') ON CONFLICT (id) DO UPDATE SET note = excluded.note RETURNING *

INSERT INTO depot VALUES (7, 3) ON CONFLICT (id) DO UPDATE SET region = excluded.region

UPDATE depot SET id = 8, region = 1 RETURNING *

SELECT * FROM shelf_of_depot

DROP TABLE shelf_of_depot, depot, region

# Partitions that parameters, outer rows and join keys select, and ordered scans of them.

CREATE SCHEMA partition_choice

SET search_path = partition_choice

CREATE TABLE p (id int, day int, note text, PRIMARY KEY (id, day)) PARTITION BY RANGE (day)

CREATE TABLE late PARTITION OF p FOR VALUES FROM (20) TO (30)

CREATE TABLE early (note text, day int NOT NULL, id int NOT NULL)

ALTER TABLE p ATTACH PARTITION early FOR VALUES FROM (0) TO (10)

CREATE TABLE middle PARTITION OF p FOR VALUES FROM (10) TO (20) PARTITION BY HASH (id)

CREATE TABLE even PARTITION OF middle FOR VALUES WITH (MODULUS 2, REMAINDER 0)

CREATE TABLE odd PARTITION OF middle FOR VALUES WITH (MODULUS 2, REMAINDER 1)

INSERT INTO p SELECT g * 7 % 30, g FROM generate_series(0, 29) g

PREPARE choice_add (int, int, int) AS INSERT INTO p VALUES ($1, $2), ($1 + 1, $3) RETURNING tableoid::regclass::text, *

PREPARE choice_move (int, int) AS UPDATE p SET day = $2, note = 'moved' WHERE day = $1 RETURNING tableoid::regclass::text, *

PREPARE choice_range (int, int) AS SELECT count(*), sum(id) FROM p WHERE day >= $1 AND day < $2

PREPARE choice_list (int[], int) AS SELECT * FROM p WHERE day = ANY ($1) OR day = 100 / $2 ORDER BY day, id

EXECUTE choice_add (40, 1, 2)

EXECUTE choice_add (42, 11, 21)

EXECUTE choice_add (44, 1, 31)

EXECUTE choice_add (44, 31, 31)

EXECUTE choice_add (44, NULL, 1)

EXECUTE choice_move (3, 4)

EXECUTE choice_move (5, 25)

EXECUTE choice_move (6, 16)

EXECUTE choice_move (7, 37)

EXECUTE choice_move (37, 7)

EXECUTE choice_range (9, 21)

EXECUTE choice_range (21, 9)

EXECUTE choice_range (NULL, 9)

EXECUTE choice_list ('{1,NULL,29}', 10)

EXECUTE choice_list ('{}', 0)

# The plans of single partitions follow changes of those alone.

ALTER TABLE late ADD CHECK (id < 50)

EXECUTE choice_add (50, 11, 21)

CREATE FUNCTION shifted() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN NEW.day := NEW.day + 20; RETURN NEW; END $$

CREATE TRIGGER shifted BEFORE UPDATE ON early FOR EACH ROW EXECUTE FUNCTION shifted()

EXECUTE choice_move (8, 9)

CREATE TABLE rest PARTITION OF p DEFAULT

EXECUTE choice_add (44, -1, 31)

EXECUTE choice_range (-5, 2)

ANALYZE p

SELECT day, id FROM p ORDER BY day DESC, id LIMIT 15

SELECT day, id FROM p ORDER BY day, id DESC LIMIT 6 OFFSET 7

SELECT id, day FROM p ORDER BY id LIMIT 12 FOR UPDATE

SELECT note, id FROM p ORDER BY note NULLS FIRST, id DESC LIMIT 3

SELECT k, id FROM (VALUES (1), (12), (31), (99), (NULL)) v (k) LEFT JOIN p ON day = k ORDER BY 1, 2

SELECT k, day FROM (VALUES (10::int8), (17)) v (k) JOIN p ON id = k ORDER BY 1, 2

SELECT k, (SELECT count(*) FROM p WHERE day BETWEEN k AND k + 3) FROM generate_series(-2, 30, 5) k ORDER BY 1

SELECT k, id FROM generate_series(9, 10) k, LATERAL (SELECT id FROM p WHERE day > k ORDER BY day, id LIMIT 2) s ORDER BY 1, 2

DEALLOCATE ALL

DROP TABLE p, early

DROP FUNCTION shifted

RESET search_path

DROP SCHEMA partition_choice

# Where sequences are: setval, currval and lastval, ALTER SEQUENCE, and sequences as relations.

SELECT lastval()

CREATE SEQUENCE counted

SELECT currval('counted')

SELECT * FROM counted

SELECT nextval('counted'), currval('counted'), lastval()

SELECT currval('counted'), lastval(), currval('counted'::regclass) + 1 AS more

SELECT last_value, is_called FROM counted

SELECT c.a, d FROM public.counted AS c (a, b, d) WHERE a = 1 AND d

SELECT setval('counted', 10)

SELECT currval('counted'), lastval()

SELECT nextval('counted')

SELECT setval('counted', 1, false)

SELECT last_value, is_called FROM counted

SELECT currval('counted')

SELECT nextval('counted')

SELECT setval('counted', 7, true), setval('counted', 20, true)

SELECT nextval('counted')

SELECT setval('counted', 0)

SELECT setval('counted', NULL)

SELECT setval('absent', 1)

SELECT currval(NULL::regclass)

SELECT nextval('counted') FROM (VALUES (1), (2)) v

SELECT last_value FROM counted

# What is set stays, and so does what was drawn.

BEGIN

SELECT setval('counted', 100)

SELECT nextval('counted')

ROLLBACK

SELECT nextval('counted'), currval('counted')

CREATE TABLE owning (id serial PRIMARY KEY, v int)

INSERT INTO owning (v) VALUES (1), (2) RETURNING id

SELECT currval(pg_get_serial_sequence('owning', 'id')), lastval()

INSERT INTO owning (id, v) SELECT 10, currval('owning_id_seq')

SELECT setval(pg_get_serial_sequence('owning', 'id'), max(id)) FROM owning

INSERT INTO owning (v) VALUES (currval('owning_id_seq')) RETURNING *

SELECT setval('owning', 1)

SELECT nextval(pg_get_serial_sequence('owning', 'id'))

TRUNCATE owning

INSERT INTO owning (v) VALUES (1) RETURNING id

TRUNCATE owning RESTART IDENTITY

INSERT INTO owning (v) VALUES (1) RETURNING id

BEGIN

TRUNCATE owning RESTART IDENTITY

INSERT INTO owning (v) VALUES (1), (2) RETURNING id

ROLLBACK

INSERT INTO owning (v) VALUES (1) RETURNING id

# ALTER SEQUENCE.

ALTER SEQUENCE counted RESTART

SELECT nextval('counted')

ALTER SEQUENCE counted RESTART WITH 50

SELECT last_value, is_called FROM counted

SELECT nextval('counted')

ALTER SEQUENCE counted INCREMENT BY 10

SELECT nextval('counted'), nextval('counted')

ALTER SEQUENCE counted INCREMENT -1 MINVALUE -5 MAXVALUE 100 START 5 CYCLE CACHE 3

SELECT nextval('counted')

SELECT seqstart, seqincrement, seqmax, seqmin, seqcache, seqcycle FROM pg_sequence WHERE seqrelid = 'counted'::regclass

ALTER SEQUENCE counted RESTART 1000

ALTER SEQUENCE counted MINVALUE 100

ALTER SEQUENCE counted INCREMENT 0

ALTER SEQUENCE counted AS smallint

ALTER SEQUENCE counted NO MAXVALUE NO MINVALUE

SELECT format_type(seqtypid, NULL), seqmax, seqmin FROM pg_sequence WHERE seqrelid = 'counted'::regclass

ALTER SEQUENCE absent RESTART

ALTER SEQUENCE IF EXISTS absent RESTART

ALTER SEQUENCE owning RESTART

ALTER SEQUENCE counted OWNED BY owning.v

SELECT pg_get_serial_sequence('owning', 'v')

ALTER SEQUENCE counted OWNED BY owning.absent

ALTER SEQUENCE counted OWNED BY absent.v

ALTER SEQUENCE counted OWNED BY v

ALTER SEQUENCE counted OWNED BY NONE

ALTER SEQUENCE counted OWNED BY owning.v

DROP TABLE owning

SELECT nextval('counted')

SELECT count(*) FROM pg_class WHERE relname IN ('counted', 'owning_id_seq')

BEGIN READ ONLY

SELECT setval('absent', 1)

ROLLBACK

DISCARD SEQUENCES

SELECT lastval()

# A default is bound to its sequence when it is defined.

CREATE SCHEMA till

CREATE SEQUENCE till.receipt START 50

CREATE SEQUENCE receipt START 700

CREATE SEQUENCE "it's" START 9

SET search_path = till

CREATE TABLE public.sale (n int DEFAULT nextval('receipt'), code text DEFAULT 'R' || nextval('public."it''s"') || nextval('receipt'::regclass))

RESET search_path

INSERT INTO sale DEFAULT VALUES RETURNING *

SELECT pg_get_expr(adbin, adrelid) FROM pg_attrdef WHERE adrelid = 'sale'::regclass AND adnum = 1

SELECT column_default FROM information_schema.columns WHERE table_name = 'sale' AND column_name = 'n'

SELECT refobjid::regclass::text FROM pg_depend JOIN pg_attrdef d ON objid = d.oid AND classid = 'pg_attrdef'::regclass WHERE adrelid = 'sale'::regclass AND deptype = 'n'

ALTER SEQUENCE till.receipt RENAME TO slip

CREATE SEQUENCE till.receipt

ALTER TABLE sale ALTER n TYPE bigint

ALTER TABLE sale ADD extra int DEFAULT nextval('receipt')

INSERT INTO sale DEFAULT VALUES RETURNING *

DROP SEQUENCE till.receipt

DROP SEQUENCE receipt

DROP SEQUENCE "it's" CASCADE

DROP SCHEMA till

DROP SCHEMA till CASCADE

INSERT INTO sale DEFAULT VALUES RETURNING *

CREATE TABLE refund (id serial, reason text)

ALTER TABLE sale ALTER n SET DEFAULT nextval('refund_id_seq')

ALTER TABLE refund DROP id

DROP TABLE refund

DROP TABLE refund CASCADE

ALTER TABLE sale ALTER extra DROP DEFAULT

DROP SEQUENCE receipt

INSERT INTO sale DEFAULT VALUES RETURNING *

# Several rows of VALUES draw for their written values first, and then for their defaults.

CREATE SEQUENCE shared_by_columns

CREATE TABLE drawn_thrice (id int DEFAULT nextval('shared_by_columns'), a int, b int DEFAULT nextval('shared_by_columns'))

INSERT INTO drawn_thrice (a) VALUES (nextval('shared_by_columns')), (nextval('shared_by_columns')) RETURNING *

INSERT INTO drawn_thrice (a) VALUES (nextval('shared_by_columns')) RETURNING *

INSERT INTO drawn_thrice (b, id) VALUES (DEFAULT, DEFAULT), (DEFAULT, DEFAULT) RETURNING *

INSERT INTO drawn_thrice (a) VALUES (currval('shared_by_columns')), (currval('shared_by_columns')) RETURNING *

DROP TABLE drawn_thrice

DROP SEQUENCE shared_by_columns

# The last value, also beside calls that change it.

CREATE SEQUENCE watched

SELECT pg_sequence_last_value('watched'), pg_sequence_last_value(NULL)

SELECT nextval('watched'), pg_sequence_last_value('watched')

SELECT nextval('watched'), pg_sequence_last_value('watched') FROM generate_series(1, 3)

SELECT setval('watched', 20), pg_sequence_last_value('watched'), nextval('watched')

SELECT setval('watched', 30), currval('watched')

SELECT pg_sequence_last_value(oid) FROM pg_class WHERE oid = 'watched'::regclass

SELECT setval('watched', 50, false)

SELECT last_value, is_called, pg_sequence_last_value('watched') FROM watched

ALTER SEQUENCE watched INCREMENT 7

SELECT last_value, is_called FROM watched

SELECT nextval('watched'), nextval('watched')

CREATE TABLE unwatched (n bigint)

SELECT pg_sequence_last_value('unwatched')

INSERT INTO unwatched VALUES (setval('watched', 70)) RETURNING n

SELECT setval('watched', nextval('watched') + 10)

SELECT nextval('watched')

SELECT nextval('watched') FROM generate_series(1, 100) OFFSET 99

SELECT g, nextval('watched') FROM generate_series(1, 100) g OFFSET 5 LIMIT 2

SELECT g, nextval('watched') FROM generate_series(1, 100) g ORDER BY g DESC OFFSET 5 LIMIT 2

SELECT nextval('watched')

SELECT (SELECT nextval('watched') + g - g) FROM generate_series(1, 10) g OFFSET 8

SELECT setval('watched', g + 40), 1 / (1 - g) FROM generate_series(1, 5) g

SELECT nextval('watched')

SELECT 1 / (setval('watched', 70) - 70)

SELECT nextval('watched')

SELECT FROM setval('watched', 60) x WHERE 1 / (x - 60) = 1

SELECT nextval('watched')

SELECT setval('watched', 1 / (setval('watched', 75) - 75))

SELECT nextval('watched')

SELECT FROM generate_series(1, 3) g WHERE setval('watched', g + 10) / (g - 2) = 0

SELECT nextval('watched')

SELECT setval('watched', 80), 1 / (random() * 0)::int

SELECT nextval('watched')

BEGIN

DECLARE setting CURSOR FOR SELECT setval('watched', 500)

FETCH 1 FROM setting

COMMIT

SELECT nextval('watched')

DROP SEQUENCE watched

DROP TABLE unwatched

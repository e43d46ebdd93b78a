SELECT current_query(), pg_client_encoding(), inet_client_addr(), inet_server_addr(), inet_client_port() <> inet_server_port()

SELECT n, pg_encoding_to_char(n), pg_encoding_max_length(n), pg_char_to_encoding(pg_encoding_to_char(n)) FROM generate_series(-1, 42) n

SELECT e, pg_char_to_encoding(e) FROM unnest('{Unicode,utf-8,ISO-8859-15,windows-1251,windows,Shift_JIS,x}'::name[]) e

CREATE TABLE asked (id int PRIMARY KEY, client inet DEFAULT inet_client_addr(), word text COLLATE "C", r float8 DEFAULT random())

BEGIN

SELECT txid_current_if_assigned(), pg_current_xact_id_if_assigned()

SELECT pg_current_xact_id()::text = txid_current()::text

SELECT txid_current_if_assigned() = txid_current()

COMMIT AND CHAIN

INSERT INTO asked VALUES (1) RETURNING client

SELECT pg_current_xact_id_if_assigned() IS NOT NULL

COMMIT

LISTEN one

LISTEN two

SELECT pg_listening_channels()

UNLISTEN *

SELECT * FROM pg_listening_channels()

SELECT pg_sleep_for('20 ms'), pg_sleep_until(now() + '50 ms'), pg_sleep_until('-infinity'), pg_sleep_for(NULL)

DO $$ BEGIN PERFORM pg_sleep_until(now() + '200 ms'); ASSERT clock_timestamp() > now() + '190 ms'; END $$

SELECT pg_safe_snapshot_blocking_pids(1), pg_isolation_test_session_is_blocked(pg_backend_pid(), '{1}'), pg_current_logfile('csvlog'), pg_relation_size('asked', 'init'), pg_relation_size(1, 'main')

SELECT pg_current_logfile('x')

SELECT pg_relation_size('asked', 'x')

SELECT COLLATION FOR (word), COLLATION FOR ('a'), COLLATION FOR (id::text), COLLATION FOR (word COLLATE "POSIX"), pg_collation_actual_version(950) FROM asked

SELECT COLLATION FOR (1)

SELECT pg_collation_actual_version(1)

SELECT pg_database_collation_actual_version(2)

SELECT p, pg_indexam_has_property(403, p), pg_indexam_has_property(2742, p), pg_indexam_has_property(2, p), pg_index_has_property('asked_pkey', p) FROM unnest('{can_order,CAN_UNIQUE,can_multi_col,can_exclude,can_include,clusterable,index_scan,bitmap_scan,backward_scan,x}'::text[]) p

TABLE pg_timezone_abbrevs

SELECT ssl, version, cipher, bits, client_dn, client_serial, issuer_dn FROM pg_stat_ssl WHERE pid = pg_backend_pid()

SELECT * FROM pg_stat_progress_analyze WHERE pid = pg_backend_pid()

# A seed gives PostgreSQL's values, and outlasts a rollback.
SELECT setseed(1.5)

BEGIN

SET LOCAL work_mem = '5MB'

SELECT setseed(0.5), random()

ROLLBACK

SELECT n, random(), random() FROM generate_series(1, 3) n

INSERT INTO asked VALUES (2), (3) RETURNING id, r

DO $$ BEGIN PERFORM setseed(-1); RAISE NOTICE '%', random(); END $$

SELECT n FROM generate_series(1, 9) n ORDER BY random()

CREATE TABLE seeded (id int PRIMARY KEY, r float8 DEFAULT random() CHECK (random() < 2))

CREATE VIEW seeded_view AS SELECT random()

TABLE seeded_view

DROP VIEW seeded_view

ALTER TABLE asked ADD other float8 DEFAULT random()

SELECT count(DISTINCT other) FROM asked

SELECT pg_get_expr(adbin, adrelid) FROM pg_attrdef WHERE adrelid = 'seeded'::regclass

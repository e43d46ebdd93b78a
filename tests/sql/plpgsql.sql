# Functions in PL/pgSQL, called once by a statement or free of tables. do_blocks.sql has the statements.

CREATE SCHEMA plpgsql

SET search_path = plpgsql

CREATE TABLE jobs (id serial PRIMARY KEY, queue text NOT NULL, state text NOT NULL DEFAULT 'todo', args jsonb)

CREATE FUNCTION fib(n int) RETURNS bigint LANGUAGE plpgsql IMMUTABLE STRICT AS $$
  BEGIN IF n < 2 THEN RETURN n; END IF; RETURN fib(n - 1) + fib(n - 2); END $$

SELECT n, fib(n), fib(NULL) FROM generate_series(0, 10, 5) n

CREATE FUNCTION slug(title text, sep text = '-') RETURNS varchar LANGUAGE plpgsql IMMUTABLE AS $$
  DECLARE word text; result text;
  BEGIN
    title := lower(title);
    FOREACH word IN ARRAY regexp_split_to_array(title, '\W+') LOOP
      CONTINUE WHEN word = ''; result := concat_ws(sep, result, word);
    END LOOP;
    RETURN result;
  END $$

SELECT slug('Hello, big World!'), slug(sep => '_', title => 'a b')

CREATE FUNCTION noisy(n int) RETURNS int LANGUAGE plpgsql AS $$ BEGIN RAISE NOTICE 'got %', n; RETURN n::text; END $$

SELECT sum(noisy(n)) FROM generate_series(1, 3) n WHERE CASE WHEN n = 2 THEN noisy(-n) > 0 ELSE true END

CREATE FUNCTION divide(a int, b int, OUT quotient int, OUT rest int) LANGUAGE plpgsql AS $$ BEGIN quotient := a / b; rest := $1 % $2; END $$

SELECT * FROM divide(7, 2)

SELECT divide(7, 2)

SELECT (divide(7, 2)).*

CREATE FUNCTION bump(INOUT n int) LANGUAGE plpgsql AS $$ BEGIN n := n + 1; RETURN; END $$

SELECT bump(bump(1))

CREATE FUNCTION larger(a anyelement, b anyelement) RETURNS anyelement LANGUAGE plpgsql AS $$
  DECLARE top a%TYPE := a; BEGIN IF b > top THEN top := b; END IF; RETURN top; END $$

SELECT larger(1, 2), larger('b'::text, 'a')

# A job queue.

CREATE FUNCTION enqueue(queues text[], args jsonb DEFAULT '{}') RETURNS int[] LANGUAGE plpgsql AS $$
  DECLARE ids int[];
  BEGIN
    WITH added AS (INSERT INTO jobs (queue, args) SELECT q, enqueue.args FROM unnest(queues) q RETURNING id)
    SELECT array_agg(id ORDER BY id) FROM added INTO ids;
    RETURN ids;
  END $$

SELECT enqueue('{mail, mail}')

SELECT unnest(enqueue(ARRAY['sms', 'mail'], args => '{"to": 1}')) AS id

CREATE FUNCTION take(wanted text) RETURNS jobs LANGUAGE plpgsql AS $$
  DECLARE job jobs;
  BEGIN
    WITH next AS (SELECT id FROM jobs WHERE queue = wanted AND state = 'todo' ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED)
    UPDATE jobs SET state = 'doing' FROM next WHERE jobs.id = next.id RETURNING jobs.* INTO job;
    RETURN job;
  END $$

SELECT id, state, args FROM take('sms')

SELECT * FROM take('sms')

SELECT to_jsonb(j) FROM take('mail') j

CREATE FUNCTION finish(job int) RETURNS void LANGUAGE plpgsql AS $$ BEGIN UPDATE jobs SET state = 'done' WHERE id = job; END $$

SELECT finish(1)

SELECT finish(3), finish(4)

CREATE FUNCTION purge() RETURNS TABLE (job int) LANGUAGE plpgsql AS $$
  BEGIN RETURN QUERY DELETE FROM jobs WHERE state = 'done' AND queue = 'sms' RETURNING id; END $$

SELECT * FROM purge()

CREATE FUNCTION report() RETURNS TABLE (name text, waiting bigint) LANGUAGE plpgsql STABLE AS $$
  BEGIN
    RETURN QUERY SELECT state, count(*) FROM jobs GROUP BY 1;
    IF FOUND THEN name := 'all'; SELECT count(*) INTO waiting FROM jobs; RETURN NEXT; END IF;
    RETURN QUERY EXECUTE 'SELECT $1, 0::bigint' USING 'none'::text;
  END $$

SELECT * FROM report() WHERE waiting <> 1 ORDER BY name

CREATE FUNCTION listed(wanted text) RETURNS SETOF jobs LANGUAGE plpgsql AS $$
  DECLARE job jobs%ROWTYPE;
  BEGIN FOR job IN SELECT * FROM jobs WHERE state = wanted LOOP job.queue := upper(job.queue); RETURN NEXT job; END LOOP; END $$

SELECT l.queue, j.queue FROM listed('done') l JOIN jobs j USING (id)

SELECT count(*) FROM listed('lost')

CREATE FUNCTION evens(top int) RETURNS SETOF int LANGUAGE plpgsql AS $$ BEGIN FOR i IN 2..top BY 2 LOOP RETURN NEXT i; END LOOP; END $$

SELECT evens(6)

INSERT INTO jobs (id, queue) SELECT 100 + n, slug('Queue ' || n) FROM evens(4) n RETURNING id, queue

UPDATE jobs SET queue = slug(queue || ' x') WHERE id = fib(2) RETURNING queue

# A body follows the schema, and a SET clause lasts for the call.

ALTER TABLE jobs ADD COLUMN tries int DEFAULT 0

SELECT * FROM listed('todo')

CREATE FUNCTION zone() RETURNS text LANGUAGE plpgsql SET TimeZone = 'Asia/Tokyo' AS $$ BEGIN RETURN timestamptz '2024-01-01 00:00Z'; END $$

SELECT zone()

SHOW TimeZone

CREATE FUNCTION counted() RETURNS bigint LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
  BEGIN RETURN (SELECT count(*) FROM jobs); EXCEPTION WHEN undefined_table THEN RETURN (SELECT -count(*) FROM plpgsql.jobs); END $$

SELECT counted()

SHOW search_path

# After RETURN, QUERY and NEXT are keywords even beside variables of those names.
CREATE FUNCTION keyworded(query text, next int) RETURNS SETOF int LANGUAGE plpgsql AS $$BEGIN RETURN QUERY EXECUTE query; RETURN NEXT next; RETURN QUERY SELECT next + 1; END$$

SELECT keyworded('SELECT 1', 2)

CREATE FUNCTION keyworded(query text) RETURNS text LANGUAGE plpgsql AS $$BEGIN RETURN "query"; END$$

SELECT keyworded('a')

CREATE FUNCTION keyworded() RETURNS int LANGUAGE plpgsql AS $$DECLARE next int; last int; c SCROLL CURSOR FOR SELECT generate_series(1, 3); BEGIN OPEN c; FETCH NEXT FROM c INTO next; FETCH LAST FROM c INTO last; RETURN 10 * next + last; END$$

SELECT keyworded()

DROP FUNCTION keyworded(text, int), keyworded(text), keyworded()

SET client_min_messages = warning

DROP SCHEMA plpgsql CASCADE

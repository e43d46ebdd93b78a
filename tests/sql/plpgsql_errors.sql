# Errors in PL/pgSQL: raising them, handling them, and the writes that a handler undoes.

CREATE SCHEMA plpgsql_errors

SET search_path = plpgsql_errors

CREATE TABLE accounts (id int PRIMARY KEY, balance int NOT NULL CONSTRAINT covered CHECK (balance >= 0))

INSERT INTO accounts VALUES (1, 10), (2, 20)

DO $$ BEGIN RAISE EXCEPTION 'account % is closed', 7 USING DETAIL = 'since ' || 2020, ERRCODE = 'AC001'; END $$

DO $$ BEGIN RAISE unique_violation USING TABLE = 't', SCHEMA = 's', COLUMN = 'c', CONSTRAINT = 'k', DATATYPE = 'd'; END $$

DO $$ DECLARE code text := '22012'; BEGIN RAISE USING MESSAGE = 'm', ERRCODE = code; END $$

DO $$ BEGIN RAISE 'x' USING HINT = NULL; END $$

DO $$ BEGIN RAISE; END $$

DO $$ BEGIN ASSERT 1 = 1; ASSERT NULL, 'was ' || 'null'; EXCEPTION WHEN OTHERS THEN RAISE NOTICE 'not caught'; END $$

DO $$ BEGIN ASSERT false; EXCEPTION WHEN assert_failure THEN RAISE NOTICE '%', SQLERRM; END $$

DO $$ BEGIN CASE 1 WHEN 2 THEN NULL; END CASE; END $$

DO $$ DECLARE n int NOT NULL := 1; BEGIN n := NULL; END $$

DO $$ DECLARE t varchar(2); BEGIN t := 'abc'; END $$

DO $$ DECLARE n int := 'x'::text; BEGIN EXCEPTION WHEN OTHERS THEN RAISE NOTICE 'not caught'; END $$

DO $$ DECLARE n int; BEGIN SELECT id INTO STRICT n FROM accounts WHERE id = 9; END $$

DO $$ DECLARE n int; BEGIN SELECT id INTO STRICT n FROM accounts; END $$

DO $$ DECLARE n int; BEGIN UPDATE accounts SET balance = 0 RETURNING id INTO n; END $$

DO $$ DECLARE n int; BEGIN DELETE FROM accounts INTO n; END $$

DO $$ DECLARE n int; BEGIN n := id FROM accounts; END $$

DO $$ BEGIN SELECT 1; END $$

DO $$ DECLARE r record; BEGIN RAISE NOTICE '%', r.x; END $$

DO $$ DECLARE r accounts; BEGIN r.nothing := 1; END $$

DO $$ BEGIN FOR i IN 1..NULL LOOP END LOOP; END $$

DO $$ BEGIN FOR i IN 1..2 BY 0 LOOP END LOOP; END $$

DO $$ DECLARE n int; BEGIN FOREACH n IN ARRAY NULL::int[] LOOP END LOOP; END $$

DO $$ BEGIN EXECUTE NULL; END $$

DO $$ BEGIN EXECUTE 'COMMIT'; END $$

DO $$ BEGIN SAVEPOINT s; END $$

DO $$ BEGIN COPY accounts TO STDOUT; END $$

DO $$ DECLARE c refcursor; BEGIN CLOSE c; END $$

DO $$ DECLARE r record; BEGIN FOR r IN SELECT * FROM accounts LOOP ALTER TABLE accounts ALTER balance SET DEFAULT 0; END LOOP; END $$

# SQL is bound when it is reached.

DO $$ BEGIN IF false THEN DELETE FROM nothing; PERFORM 1 / 0; END IF; RAISE NOTICE 'done'; END $$

DO $$ BEGIN DELETE FROM nothing; EXCEPTION WHEN undefined_table THEN RAISE NOTICE '% %', SQLSTATE, SQLERRM; END $$

DO $$ BEGIN EXECUTE 'SELEC'; EXCEPTION WHEN syntax_error_or_access_rule_violation THEN RAISE NOTICE '%', SQLSTATE; END $$

# A handler undoes its block's writes and settings, but not its variables.

DO $$ DECLARE step int := 0; name text; tab text; detail text; BEGIN
    UPDATE accounts SET balance = 11 WHERE id = 1;
    BEGIN
      SET LOCAL lock_timeout = '9s';
      UPDATE accounts SET balance = balance + 50 WHERE id = 2; step := 1;
      UPDATE accounts SET balance = balance - 50 WHERE id = 1; step := 2;
    EXCEPTION WHEN division_by_zero THEN RAISE NOTICE 'wrong handler';
      WHEN not_null_violation OR check_violation THEN
        GET STACKED DIAGNOSTICS name = CONSTRAINT_NAME, tab = TABLE_NAME, detail = PG_EXCEPTION_DETAIL;
        RAISE NOTICE '% % % % %', step, name, tab, detail, current_setting('lock_timeout');
        INSERT INTO accounts VALUES (3, 30);
    END;
  END $$

SELECT * FROM accounts ORDER BY id

DO $$ BEGIN
    FOR i IN 2..6 LOOP
      BEGIN INSERT INTO accounts VALUES (i, 0); CONTINUE WHEN i = 4; EXIT;
      EXCEPTION WHEN unique_violation THEN RAISE NOTICE '% exists', i; END;
    END LOOP;
  END $$

DO $$ BEGIN
    BEGIN
      BEGIN DELETE FROM accounts WHERE id = 5; EXCEPTION WHEN OTHERS THEN NULL; END;
      PERFORM 1 / 0;
    EXCEPTION WHEN OTHERS THEN
      BEGIN RAISE 'inner'; EXCEPTION WHEN raise_exception THEN RAISE NOTICE '%', SQLERRM; END;
      RAISE NOTICE '%', SQLERRM; RAISE;
    END;
  EXCEPTION WHEN SQLSTATE '22012' THEN RAISE NOTICE 'again %', SQLERRM;
  END $$

SELECT * FROM accounts ORDER BY id

# Errors pass through callers, and name each function and line.

CREATE FUNCTION withdraw(account int, amount int) RETURNS int LANGUAGE plpgsql AS $$
  DECLARE rest int;
  BEGIN
    UPDATE accounts SET balance = balance - amount WHERE id = account RETURNING balance INTO rest;
    IF NOT FOUND THEN RAISE no_data_found USING MESSAGE = 'no account ' || account; END IF;
    RETURN rest;
  END $$

CREATE FUNCTION try_withdraw(account int, amount int) RETURNS text LANGUAGE plpgsql AS $$
  DECLARE context text;
  BEGIN
    RETURN withdraw(account, amount);
  EXCEPTION WHEN check_violation THEN RETURN 'refused';
    WHEN no_data_found THEN GET STACKED DIAGNOSTICS context = PG_EXCEPTION_CONTEXT; RETURN context;
  END $$

SELECT withdraw(1, 100)

BEGIN

SELECT try_withdraw(1, 100)

SELECT try_withdraw(1, 1)

SELECT try_withdraw(9, 1)

COMMIT

BEGIN READ ONLY

SELECT withdraw(1, 1)

SELECT 1

ROLLBACK

SELECT balance FROM accounts WHERE id = 1

CREATE FUNCTION to_json_or_null(input text) RETURNS jsonb LANGUAGE plpgsql IMMUTABLE AS $$
  BEGIN RETURN input::jsonb; EXCEPTION WHEN invalid_text_representation THEN RETURN NULL; END $$

SELECT to_json_or_null(t) FROM unnest(ARRAY['[1]', '[', NULL]) t

CREATE FUNCTION forgets(n int) RETURNS int LANGUAGE plpgsql AS $$ BEGIN IF n > 0 THEN RETURN n; END IF; END $$

SELECT forgets(0)

CREATE FUNCTION wrong_rows() RETURNS TABLE (id text) LANGUAGE plpgsql AS $$ BEGIN RETURN QUERY SELECT 1; END $$

SELECT * FROM wrong_rows()

CREATE FUNCTION stable_writer() RETURNS void LANGUAGE plpgsql STABLE AS $$ BEGIN DELETE FROM accounts; END $$

SELECT stable_writer()

SET client_min_messages = warning

DROP SCHEMA plpgsql_errors CASCADE

# DO, and the statements of PL/pgSQL. Notices show the results.

CREATE SCHEMA do_blocks

SET search_path = do_blocks

CREATE TABLE items (id int PRIMARY KEY, name varchar(8) NOT NULL, price numeric(6, 2))

DO $$ BEGIN END $$

DO LANGUAGE plpgsql 'BEGIN RAISE NOTICE ''% is 100%% %, %'', ''it'', true, NULL; END'

DO $$ BEGIN RAISE INFO 'i'; RAISE WARNING 'w' USING DETAIL = 'd'; RAISE DEBUG 'unseen'; RAISE LOG 'unseen'; END $$

DO $$ BEGIN FOR i IN 1..5 LOOP INSERT INTO items VALUES (i, 'item ' || i, i * 1.5); END LOOP; END $$

SELECT * FROM items ORDER BY id

# Variables take the type that they were declared with.

DO $$ DECLARE n numeric(4, 1) := 1.26; i int := 2.5; t text := 12; d date := '2024-02-28'; b bool := 'yes';
    p items.price%TYPE := 1 / 3.0; q p%TYPE := p * 2; j jsonb := '{"a": [1]}'; u int;
  BEGIN i := i || '0'; RAISE NOTICE '% % % % % % % % %', n, i, t || 'x', d + 2, b, p, q, j -> 'a', u; END $$

DO $$ <<top>> DECLARE x int := 1; BEGIN
    DECLARE x int := x + 1; y ALIAS FOR x; BEGIN top.x := y * 10; RAISE NOTICE '% %', x, top.x; END;
    FOR i IN 1..2 LOOP DECLARE fresh int; BEGIN RAISE NOTICE '% %', x, fresh; fresh := i; END; END LOOP;
  END $$

DO $$ DECLARE a int[]; x int; s int[]; BEGIN
    a[1] := 5; a[3] := 7; a := a || 9; a[1] := a[1] + 1;
    FOREACH x IN ARRAY a LOOP RAISE NOTICE '%', x; END LOOP;
    RAISE NOTICE '% %', a, array_length(a, 1);
  END $$

DO $$ DECLARE s int[]; BEGIN FOREACH s SLICE 1 IN ARRAY ARRAY[[1, 2], [3, 4]] LOOP RAISE NOTICE '%', s; END LOOP; END $$

# Control flow.

DO $$ DECLARE t text := ''; BEGIN
    FOR i IN REVERSE 9..1 BY 2 LOOP
      IF i > 7 THEN t := t || 'a'; ELSIF NULL THEN t := t || '?'; ELSIF i = 7 THEN t := t || 'b'; ELSE t := t || i; END IF;
      CASE i WHEN 1, 3 THEN t := t || '-'; ELSE NULL; END CASE;
      CASE WHEN i = 5 THEN t := t || '!'; ELSE END CASE;
    END LOOP;
    RAISE NOTICE '% %', t, FOUND;
    FOR i IN 1..0 LOOP END LOOP;
    RAISE NOTICE '%', FOUND;
    FOR i IN 2147483646..2147483647 LOOP RAISE NOTICE '%', i; END LOOP;
  END $$

DO $$ DECLARE n int := 0; BEGIN
    <<rows>> WHILE n < 5 LOOP
      n := n + 1;
      FOR i IN 1..9 LOOP CONTINUE rows WHEN i > n; EXIT rows WHEN i = 3; RAISE NOTICE '% %', n, i; END LOOP;
    END LOOP;
    <<once>> BEGIN LOOP EXIT once; END LOOP; RAISE 'skipped'; END;
    RETURN;
    RAISE 'skipped';
  END $$

# Queries, records and FOUND.

DO $$ DECLARE n bigint; top text; r record; it items%ROWTYPE; same items; BEGIN
    SELECT count(*), max(name) INTO n, top FROM items;
    SELECT id, price * 2 AS twice INTO r FROM items WHERE id = 2;
    SELECT * INTO STRICT it FROM items WHERE id = n;
    it.price := 1.239; r.twice := r.twice + 1; same := it;
    RAISE NOTICE '% % % % % %', n, top, r.twice, r, it, same.name;
    SELECT * INTO it FROM items WHERE id = 99;
    RAISE NOTICE '% % %', FOUND, it, it IS NULL;
    n := (SELECT sum(id) FROM items); top := name FROM items WHERE id = 1;
    IF EXISTS (SELECT FROM items WHERE price > 7) THEN RAISE NOTICE '% % %', n, top, to_jsonb(same); END IF;
  END $$

DO $$ DECLARE n int; it items; BEGIN
    UPDATE items SET price = price + 1 WHERE id > 3; GET DIAGNOSTICS n = ROW_COUNT; RAISE NOTICE '% %', FOUND, n;
    DELETE FROM items WHERE id = 99; RAISE NOTICE '%', FOUND;
    PERFORM FROM items WHERE id < 3; GET DIAGNOSTICS n := ROW_COUNT; RAISE NOTICE '% %', FOUND, n;
    DELETE FROM items WHERE id = 5 RETURNING * INTO it;
    it.id := 6;
    INSERT INTO items VALUES (it.*); it.id := 7;
    INSERT INTO items SELECT it.* RETURNING id INTO n; RAISE NOTICE '%', n;
  END $$

# A loop does not see the rows that its body writes.

DO $$ DECLARE r record; k int; label text; BEGIN
    FOR r IN SELECT * FROM items ORDER BY id LOOP INSERT INTO items VALUES (r.id + 10, r.name, 0); END LOOP;
    RAISE NOTICE '%', r;
    FOR k, label IN DELETE FROM items WHERE id = 17 RETURNING id, name LOOP RAISE NOTICE '% %', k, label; END LOOP;
  END $$

SELECT * FROM items ORDER BY id

DO $$ DECLARE n int; r record; BEGIN
    EXECUTE format('SELECT count(*) FROM %I WHERE id > $1 AND name <> $2', 'items') INTO n USING 10, 'item 1';
    FOR r IN EXECUTE 'SELECT id FROM items WHERE id < $1 ORDER BY id' USING 3 LOOP RAISE NOTICE '% %', n, r.id; END LOOP;
    EXECUTE 'DELETE FROM items WHERE id > ' || quote_literal(10); GET DIAGNOSTICS n = ROW_COUNT;
    EXECUTE 'UPDATE items SET price = 0 WHERE id = 1; UPDATE items SET price = 0 WHERE id = 2';
    RAISE NOTICE '% %', n, (SELECT count(*) FROM items WHERE price = 0);
  END $$

DO $$ DECLARE id int := 2; BEGIN PERFORM FROM items WHERE id = 1; END $$

DO $$ #variable_conflict use_variable
  DECLARE id int := 2; BEGIN RAISE NOTICE '%', (SELECT name FROM items WHERE items.id = id); END $$

DO $$ #variable_conflict use_column
  DECLARE id int := 2; BEGIN RAISE NOTICE '%', (SELECT max(id) FROM items); END $$

# Cursors.

DO $$ DECLARE cheap CURSOR (top numeric) FOR SELECT id FROM items WHERE price < top ORDER BY id; c refcursor; k int; BEGIN
    FOR r IN cheap(5) LOOP RAISE NOTICE 'for %', r.id; END LOOP;
    OPEN cheap(top := 1);
    LOOP FETCH cheap INTO k; EXIT WHEN NOT FOUND; RAISE NOTICE 'fetch %', k; END LOOP;
    CLOSE cheap;
    OPEN c FOR EXECUTE 'SELECT id FROM items ORDER BY id'; MOVE FORWARD 2 FROM c; FETCH c INTO k; RAISE NOTICE '%', k; CLOSE c;
  END $$

DO $$ DECLARE c SCROLL CURSOR FOR SELECT id FROM items ORDER BY id; a int; b int; BEGIN
    OPEN c; FETCH LAST FROM c INTO a; FETCH PRIOR FROM c INTO b; RAISE NOTICE '% %', a, b; END $$

# Migrations.

DO $$ BEGIN
    IF NOT EXISTS (SELECT FROM information_schema.columns WHERE table_schema = 'do_blocks' AND column_name = 'stock') THEN
      ALTER TABLE items ADD COLUMN stock int;
      UPDATE items SET stock = id * 2;
      ALTER TABLE items ALTER COLUMN stock SET NOT NULL;
      CREATE INDEX ON items (stock);
    END IF;
  END $$

SELECT id FROM items WHERE stock = 4

DO $$ BEGIN CREATE TYPE mood AS ENUM ('sad', 'glad'); EXCEPTION WHEN duplicate_object THEN NULL; END $$

DO $$ BEGIN CREATE TYPE mood AS ENUM ('sad'); EXCEPTION WHEN duplicate_object THEN RAISE NOTICE '%', SQLERRM; END $$

DO $$ DECLARE m mood := 'glad'; r record; BEGIN
    FOR i IN 1..2 LOOP EXECUTE format('CREATE VIEW %I AS SELECT %L::mood AS m', 'v' || i, m); END LOOP;
    FOR r IN SELECT viewname FROM pg_views WHERE schemaname = 'do_blocks' ORDER BY 1 LOOP
      EXECUTE 'DROP VIEW ' || quote_ident(r.viewname); RAISE NOTICE '%', r.viewname;
    END LOOP;
    CREATE TEMP TABLE scratch ON COMMIT DROP AS SELECT id FROM items;
    DROP TABLE IF EXISTS nothing;
    DO 'BEGIN RAISE NOTICE ''%'', (SELECT count(*) FROM scratch); END';
  END $$

# A block is atomic, and a part of the transaction around it.

DO $$ BEGIN DELETE FROM items; CREATE VIEW undone AS SELECT 1; RAISE 'stop'; END $$

SELECT count(*), to_regclass('undone') FROM items

BEGIN

DELETE FROM items WHERE id = 1

DO $$ BEGIN DELETE FROM items WHERE id = 2; RAISE NOTICE '%', (SELECT min(id) FROM items); SET LOCAL lock_timeout = '3s'; END $$

SELECT min(id), current_setting('lock_timeout') FROM items

ROLLBACK

SELECT min(id) FROM items

DO LANGUAGE sql 'SELECT 1'

DO LANGUAGE nothing 'x'

SET client_min_messages = warning

DROP SCHEMA do_blocks CASCADE

DO $$ DECLARE a int; b text; BEGIN
    FOREACH a, b IN ARRAY ARRAY[(1, 'x'::text), (2, 'y'::text)] LOOP RAISE NOTICE '% %', a, b; END LOOP; END $$

SET plpgsql.check_asserts = off

DO $$ BEGIN ASSERT 1 / 0 = 1; END $$

RESET plpgsql.check_asserts

DO $$ BEGIN ASSERT false; END $$

# Routines in the styles that applications write.

CREATE SCHEMA in_programs

SET search_path = in_programs

CREATE TABLE accounts (id bigserial PRIMARY KEY, name text NOT NULL, tags text[] DEFAULT '{}', data jsonb, posts int DEFAULT 0)

CREATE TABLE posts (id bigserial PRIMARY KEY, account bigint REFERENCES accounts ON DELETE CASCADE, body text, slug text UNIQUE)

CREATE TABLE history (id bigserial PRIMARY KEY, source text, action text, before jsonb, after jsonb)

CREATE FUNCTION audit() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER SET search_path = in_programs AS $$
  DECLARE entry history; excluded text[] = ARRAY[]::text[];
  BEGIN
    IF TG_ARGV[0] IS NOT NULL THEN excluded = TG_ARGV[0]::text[]; END IF;
    entry = ROW(nextval('history_id_seq'), TG_TABLE_NAME::text, substring(TG_OP, 1, 1), NULL, NULL);
    IF TG_OP IN ('UPDATE', 'DELETE') THEN entry.before = to_jsonb(OLD.*) - excluded; END IF;
    IF TG_OP <> 'DELETE' THEN
      SELECT jsonb_object_agg(key, value) INTO entry.after FROM jsonb_each(row_to_json(NEW)::jsonb - excluded) n
        WHERE entry.before -> key IS DISTINCT FROM value;
    END IF;
    INSERT INTO history VALUES (entry.*);
    RETURN NULL;
  END $$

DO $$
  DECLARE t record;
  BEGIN
    FOR t IN SELECT table_name FROM information_schema.tables WHERE table_schema = 'in_programs' AND table_name <> 'history' ORDER BY 1 LOOP
      IF NOT EXISTS (SELECT FROM pg_trigger WHERE tgname = 'audit_' || t.table_name) THEN
        EXECUTE format('CREATE TRIGGER %I AFTER INSERT OR UPDATE OR DELETE ON %I FOR EACH ROW EXECUTE PROCEDURE audit(%L)',
          'audit_' || t.table_name, t.table_name, '{tags}');
      END IF;
    END LOOP;
  END $$

CREATE FUNCTION slug() RETURNS trigger LANGUAGE plpgsql AS $$
  DECLARE base text := trim(BOTH '-' FROM regexp_replace(lower(NEW.body), '\W+', '-', 'g')); n int := 1; is_taken bool;
  BEGIN
    NEW.slug := base;
    LOOP
      EXECUTE format('SELECT EXISTS (SELECT 1 FROM %I.%I WHERE slug = $1)', TG_TABLE_SCHEMA, TG_TABLE_NAME) INTO is_taken USING NEW.slug;
      EXIT WHEN NOT is_taken;
      n := n + 1;
      NEW.slug := base || '-' || n;
    END LOOP;
    RETURN NEW;
  END $$

CREATE TRIGGER slug BEFORE INSERT ON posts FOR EACH ROW WHEN (NEW.slug IS NULL) EXECUTE FUNCTION slug()

CREATE FUNCTION count_posts() RETURNS trigger LANGUAGE plpgsql AS $$
  BEGIN
    UPDATE accounts a SET posts = a.posts + diff.n FROM (SELECT account, count(*) n FROM added GROUP BY account) diff WHERE a.id = diff.account;
    RETURN NULL;
  END $$

CREATE TRIGGER count_posts AFTER INSERT ON posts REFERENCING NEW TABLE AS added FOR EACH STATEMENT EXECUTE FUNCTION count_posts()

INSERT INTO accounts (name) VALUES ('a'), ('b') RETURNING *

INSERT INTO posts (account, body) VALUES (1, 'Hello, world!'), (1, 'hello world'), (1, 'Hello World') RETURNING slug

INSERT INTO accounts (id, name) VALUES (2, 'c') ON CONFLICT (id) DO UPDATE SET name = excluded.name

DELETE FROM accounts WHERE id = 1

SELECT source, action, before, after FROM history ORDER BY id

CREATE FUNCTION upsert(wanted text, OUT id bigint, OUT is_new bool) LANGUAGE plpgsql AS $$
  #variable_conflict use_column
  BEGIN
    SELECT id, false INTO id, is_new FROM accounts WHERE name = wanted FOR UPDATE;
    IF NOT FOUND THEN
      INSERT INTO accounts (name) VALUES (wanted) RETURNING id, true INTO STRICT id, is_new;
    END IF;
  END $$

SELECT n, u.* FROM unnest(ARRAY['c', 'd', 'd']) n, upsert(n) u

CREATE FUNCTION take(n int DEFAULT 1) RETURNS SETOF accounts LANGUAGE sql AS $$
  WITH next AS (SELECT id FROM accounts WHERE posts = 0 ORDER BY id LIMIT n FOR UPDATE SKIP LOCKED)
  UPDATE accounts SET posts = -1 FROM next WHERE accounts.id = next.id RETURNING accounts.* $$

SELECT name FROM take()

SELECT json_agg(t) FROM take(n => 5) t

CREATE FUNCTION ancestors(n int) RETURNS int[] LANGUAGE plpgsql IMMUTABLE STRICT AS $$
  DECLARE found_ int[] := '{}';
  BEGIN WHILE n > 0 LOOP found_[cardinality(found_) + 1] := n; n := n / 2; END LOOP; RETURN found_; END $$

SELECT n, ancestors(n) FROM generate_series(5, 6) n WHERE 1 = ANY (ancestors(n))

CREATE FUNCTION tenant() RETURNS bigint LANGUAGE sql STABLE AS $$ SELECT nullif(current_setting('app.tenant', true), '')::bigint $$

CREATE VIEW mine AS SELECT name FROM accounts WHERE id = tenant()

DO $$ BEGIN PERFORM set_config('app.tenant', '2', false); END $$

SELECT * FROM mine

CREATE FUNCTION total() RETURNS bigint LANGUAGE plpgsql STABLE AS $$
  DECLARE sum bigint := 0; n int; BEGIN FOR n IN SELECT posts FROM accounts LOOP sum := sum + n; END LOOP; RETURN sum; END $$

CREATE FUNCTION total_plus(more bigint) RETURNS bigint LANGUAGE plpgsql STABLE AS $$ BEGIN PERFORM 1; RETURN total() + more; END $$

# A stable function does not see the rows that its statement has already changed.

UPDATE accounts SET posts = total_plus(id) RETURNING id, posts

INSERT INTO accounts (name, posts) SELECT 'e', total_plus(n) FROM generate_series(1, 2) n RETURNING posts

SELECT name, (SELECT count(*) FROM accounts b WHERE b.id <= a.id), total_plus(id) FROM accounts a ORDER BY total_plus(id) DESC LIMIT 2

SELECT name, sum(total_plus(id)) OVER (ORDER BY id) FROM accounts ORDER BY id

SELECT name FROM accounts a WHERE EXISTS (SELECT FROM accounts b WHERE b.id > a.id AND total_plus(b.id) > 0) ORDER BY id

DO $$
  BEGIN
    BEGIN CREATE TYPE mood AS ENUM ('sad'); EXCEPTION WHEN duplicate_object THEN NULL; END;
    BEGIN CREATE TYPE mood AS ENUM ('sad'); EXCEPTION WHEN duplicate_object THEN RAISE NOTICE 'known: %', SQLERRM; END;
    ALTER TABLE accounts ADD COLUMN mood mood;
    UPDATE accounts SET mood = 'sad' WHERE id = 2;
    BEGIN ALTER TABLE accounts ALTER mood SET NOT NULL; EXCEPTION WHEN not_null_violation THEN RAISE NOTICE 'has nulls'; END;
    BEGIN CREATE UNIQUE INDEX ON accounts (name); EXCEPTION WHEN unique_violation THEN CREATE INDEX ON accounts (name); END;
    CREATE TEMP TABLE scratch ON COMMIT DROP AS SELECT id FROM accounts;
    LOCK TABLE posts IN EXCLUSIVE MODE;
    PERFORM pg_advisory_xact_lock(hashtext('in_programs')), setval('posts_id_seq', (SELECT max(id) FROM scratch));
    SET LOCAL lock_timeout = '1s';
    ANALYZE accounts;
    RAISE NOTICE '% rows', (SELECT count(*) FROM scratch);
  END $$

SELECT indexname FROM pg_indexes WHERE schemaname = 'in_programs' AND tablename = 'accounts' ORDER BY 1

CREATE FUNCTION column_of(r anyelement, name text) RETURNS text LANGUAGE plpgsql AS $$
  DECLARE v text; BEGIN EXECUTE format('SELECT ($1).%I::text', name) INTO v USING r; RETURN v; END $$

SELECT column_of(a, 'name') FROM accounts a WHERE id = 2

CREATE TABLE calls (n int)

CREATE FUNCTION noted(n int) RETURNS int LANGUAGE sql AS 'INSERT INTO calls VALUES (n) RETURNING n'

# The subject of a CASE and an uncorrelated subquery are evaluated once.

SELECT CASE noted(2) WHEN 1 THEN 'one' WHEN 2 THEN name END, (SELECT noted(7)) FROM accounts WHERE id < 4

SELECT count(CASE floor(random() * 2) WHEN 0 THEN n WHEN 1 THEN -n END) FROM generate_series(1, 200) n

SELECT CASE nextval('posts_id_seq') WHEN -1 THEN 0 WHEN -2 THEN 1 ELSE 2 END

SELECT n, count(*), currval('posts_id_seq') FROM calls GROUP BY n

CREATE FUNCTION is_uuid(t text) RETURNS bool LANGUAGE plpgsql IMMUTABLE AS $$ DECLARE u uuid; BEGIN u := t; RETURN true; END $$

SELECT is_uuid(name) FROM accounts WHERE id = 2

INSERT INTO posts (id, body, slug) VALUES (8, 'a', 'twice'), (9, 'b', 'twice') ON CONFLICT (slug) DO UPDATE SET body = excluded.body

SET client_min_messages = warning

DROP SCHEMA in_programs CASCADE

# Text that ignores case.

SELECT count(*) FROM pg_type WHERE typname = 'citext'

CREATE EXTENSION citext

CREATE TABLE logins (id int PRIMARY KEY, mail citext, tags citext[], UNIQUE (id, mail))

CREATE INDEX ON logins (mail)

CREATE INDEX ON logins (mail public.citext_pattern_ops)

INSERT INTO logins VALUES (1, 'Ann@X.org', '{A,b}'), (2, 'bob'::text, '{}'), (3, 'BOB'::varchar, NULL), (4, 'Éva', '{a}'), (5, NULL, NULL)

SELECT mail FROM logins WHERE mail = 'ann@x.ORG'

SELECT id FROM logins WHERE mail = 'bob'::text

SELECT id FROM logins WHERE mail IN ('Bob', 'éVA')

SELECT id FROM logins WHERE mail = ANY ('{Bob}') OR tags @> '{B}'

SELECT * FROM logins WHERE mail > 'B' ORDER BY mail, id

SELECT count(DISTINCT mail), min(mail), max(mail) FROM logins

SELECT count(*) FROM logins GROUP BY mail

SELECT a.id, b.id FROM logins a JOIN logins b USING (mail)

SELECT mail LIKE 'a%', mail NOT LIKE 'B_b', mail ~ '^b', mail ILIKE '%ORG', mail || '!', length(mail), upper(mail), coalesce(mail, 'x'), to_jsonb(mail) FROM logins

SELECT strpos(mail, 'B'), replace(mail, 'b', 'x'), split_part(mail, 'O', 1), translate(mail, 'a', 'z'), regexp_replace(mail, 'b', '-', 'g'), public.regexp_match(mail, 'a.') FROM logins

UPDATE logins SET mail = 'ANN@x.org' WHERE id = 1

SELECT mail FROM logins WHERE mail < 'b'

CREATE DOMAIN handle AS citext CHECK (VALUE ~ '^[a-z]+$')

CREATE TABLE handles (name handle PRIMARY KEY, n int, old varchar(9))

INSERT INTO handles VALUES ('Ann', 1, 'Old')

INSERT INTO handles VALUES ('ANN', 2)

INSERT INTO handles VALUES ('aNN', 3) ON CONFLICT (name) DO UPDATE SET n = excluded.n RETURNING *

ALTER TABLE handles ALTER old TYPE citext

SELECT * FROM handles WHERE name = 'ann' AND old = 'OLD'

SELECT data_type, udt_schema, udt_name FROM information_schema.columns WHERE table_name = 'logins'

DROP TABLE logins, handles

DROP DOMAIN handle

DROP EXTENSION citext

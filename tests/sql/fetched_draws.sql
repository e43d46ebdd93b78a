# Cursors, loops and INTO draw sequence values only for the rows that they fetch.
CREATE SEQUENCE fd

DO $$ DECLARE r record; BEGIN FOR r IN SELECT nextval('fd') FROM generate_series(1, 100) LOOP EXIT; END LOOP; END $$

SELECT currval('fd')

DO $$ DECLARE n int; BEGIN SELECT nextval('fd') INTO n FROM generate_series(1, 100); END $$

SELECT currval('fd')

DO $$ DECLARE n int; c CURSOR FOR SELECT nextval('fd') FROM generate_series(1, 100); BEGIN OPEN c; FETCH c INTO n; END $$

SELECT currval('fd')

BEGIN

DECLARE c CURSOR FOR SELECT nextval('fd') FROM generate_series(1, 100)

FETCH 2 FROM c

SELECT nextval('fd')

FETCH c

COMMIT

DROP SEQUENCE fd

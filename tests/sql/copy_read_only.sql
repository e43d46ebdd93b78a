# The query of a COPY TO cannot write in a read-only transaction.
CREATE TABLE kept (k int PRIMARY KEY)

INSERT INTO kept VALUES (1)

BEGIN READ ONLY

COPY (DELETE FROM kept RETURNING k) TO STDOUT

COMMIT

SELECT * FROM kept

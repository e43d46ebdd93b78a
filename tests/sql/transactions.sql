# Transaction blocks of one session. Tables are made before, and dropped by who runs the file.

CREATE TABLE account (id int PRIMARY KEY, balance int NOT NULL, note text)

INSERT INTO account VALUES (1, 100, 'a'), (2, 200, 'b'), (3, 300, NULL)

# Its own writes are seen by all its statements.

BEGIN

UPDATE account SET balance = balance - 10 WHERE id = 1

UPDATE account SET balance = balance + 10 WHERE id = 2 RETURNING *

SELECT * FROM account ORDER BY id

SELECT sum(balance), count(*), count(note) FROM account

INSERT INTO account VALUES (4, 400, 'd'), (5, 500, 'e')

DELETE FROM account WHERE id IN (3, 4)

SELECT id, balance FROM account WHERE balance > 150 ORDER BY id DESC

SELECT a.id, b.id FROM account a JOIN account b ON a.id < b.id ORDER BY 1, 2

UPDATE account SET balance = balance + 1

DELETE FROM account WHERE balance = 501 RETURNING id

INSERT INTO account VALUES (4, 44, 'again')

COMMIT

SELECT * FROM account ORDER BY id

# Nothing of what is rolled back has happened.

START TRANSACTION

DELETE FROM account

SELECT count(*) FROM account

INSERT INTO account VALUES (1, 1, 'new')

SELECT * FROM account

ROLLBACK

SELECT * FROM account ORDER BY id

# After an error nothing runs until the end of the block.

BEGIN

UPDATE account SET balance = 0 WHERE id = 1

INSERT INTO account VALUES (2, 0, 'taken')

SELECT 1

INSERT INTO account VALUES (20, 0, 'x')

SHOW work_mem

BEGIN

SAVEPOINT s

RELEASE s

SELECT * FROM nowhere

SELECT 1 FRM account

COMMIT

SELECT balance FROM account WHERE id = 1

BEGIN

SELECT 1 / 0

ROLLBACK

SELECT * FROM nowhere

# Constraints look at what the transaction has written.

BEGIN

INSERT INTO account VALUES (9, 9, NULL)

INSERT INTO account VALUES (9, 9, NULL)

ROLLBACK

BEGIN

DELETE FROM account WHERE id = 1

INSERT INTO account VALUES (1, 77, 'back') RETURNING balance

UPDATE account SET id = 8 WHERE id = 2

ROLLBACK

# Savepoints.

BEGIN

SAVEPOINT a

UPDATE account SET balance = 1 WHERE id = 1

SAVEPOINT b

UPDATE account SET balance = 2 WHERE id = 1

DELETE FROM account WHERE id = 2

INSERT INTO account VALUES (30, 30, 'c')

ROLLBACK TO b

SELECT * FROM account ORDER BY id

ROLLBACK TO SAVEPOINT b

UPDATE account SET balance = 3 WHERE id = 1

RELEASE SAVEPOINT b

ROLLBACK TO b

ROLLBACK TO a

SELECT * FROM account ORDER BY id

UPDATE account SET balance = 4 WHERE id = 1

COMMIT

SELECT * FROM account ORDER BY id

BEGIN

SAVEPOINT s

INSERT INTO account VALUES (50, 50, 'kept')

SAVEPOINT s

INSERT INTO account VALUES (51, 51, 'lost')

SELECT 1 / 0

SELECT 1

ROLLBACK TO s

SELECT id FROM account WHERE id > 40 ORDER BY id

RELEASE s

SELECT id FROM account WHERE id > 40 ORDER BY id

SELECT nowhere

ROLLBACK TO s

SELECT id FROM account WHERE id > 40

INSERT INTO account VALUES (52, 52, 'after')

END

SELECT * FROM account WHERE id > 40 ORDER BY id

# Where there is no block.

COMMIT

ROLLBACK

ABORT

SAVEPOINT a

ROLLBACK TO a

RELEASE a

COMMIT AND CHAIN

ROLLBACK AND CHAIN

BEGIN

BEGIN

SELECT 1

START TRANSACTION READ ONLY

COMMIT

# Modes.

BEGIN ISOLATION LEVEL REPEATABLE READ

SHOW transaction_isolation

SELECT balance FROM account WHERE id = 1

UPDATE account SET balance = 5 WHERE id = 1

SELECT balance FROM account WHERE id = 1

SET TRANSACTION ISOLATION LEVEL SERIALIZABLE

COMMIT

SHOW transaction_isolation

SELECT balance FROM account WHERE id = 1

BEGIN TRANSACTION ISOLATION LEVEL SERIALIZABLE, READ ONLY, DEFERRABLE

SHOW transaction_isolation

SHOW transaction_deferrable

UPDATE account SET balance = 6 WHERE id = 1

ROLLBACK

BEGIN READ ONLY

SELECT count(*) FROM account

SET TRANSACTION READ WRITE

INSERT INTO account VALUES (60, 60, 'x')

COMMIT

BEGIN ISOLATION LEVEL SERIALIZABLE

SELECT sum(balance) FROM account

INSERT INTO account VALUES (61, 61, 'x')

SELECT sum(balance) FROM account

COMMIT AND CHAIN

SHOW transaction_isolation

DELETE FROM account WHERE id = 61

ROLLBACK AND CHAIN

SHOW transaction_isolation

SELECT id FROM account WHERE id = 61

COMMIT

SHOW transaction_isolation

SET default_transaction_isolation = 'repeatable read'

BEGIN

SHOW transaction_isolation

DELETE FROM account WHERE id = 61

COMMIT

UPDATE account SET note = 'alone' WHERE id = 1 RETURNING note

SELECT note FROM account WHERE id = 1

RESET default_transaction_isolation

# Settings are a part of it.

BEGIN

SET work_mem = '8MB'

SET LOCAL TimeZone = 'Asia/Tokyo'

SHOW TimeZone

SAVEPOINT s

SET work_mem = '16MB'

SET LOCAL TimeZone = 'Europe/Paris'

ROLLBACK TO s

SHOW work_mem

SHOW TimeZone

COMMIT

SHOW work_mem

SHOW TimeZone

BEGIN

SET work_mem = '32MB'

ROLLBACK

SHOW work_mem

RESET work_mem

# Time stands still.

BEGIN

SELECT now() = transaction_timestamp()

SELECT now() <= statement_timestamp()

COMMIT

# What a text of several statements ends is one transaction.

INSERT INTO account VALUES (70, 70, 'x'); UPDATE account SET balance = 71 WHERE id = 70; SELECT balance FROM account WHERE id = 70

INSERT INTO account VALUES (71, 70, 'x'); INSERT INTO account VALUES (71, 70, 'x'); SELECT 1

SELECT id FROM account WHERE id > 69 ORDER BY id

SELECT 1; DELETE FROM account WHERE id = 70

BEGIN; INSERT INTO account VALUES (72, 72, 'x'); COMMIT; INSERT INTO account VALUES (73, 73, 'x'); SELECT 1 / 0

SELECT id FROM account WHERE id > 69 ORDER BY id

INSERT INTO account VALUES (74, 74, 'x'); BEGIN; INSERT INTO account VALUES (75, 75, 'x')

ROLLBACK

SELECT id FROM account WHERE id > 69 ORDER BY id

INSERT INTO account VALUES (76, 76, 'x'); COMMIT; SELECT 1 / 0

INSERT INTO account VALUES (77, 77, 'x'); ROLLBACK; SELECT 1

INSERT INTO account VALUES (78, 78, 'x'); SAVEPOINT s

SELECT id FROM account WHERE id > 69 ORDER BY id

BEGIN; SELECT 1 / 0; COMMIT

COMMIT

BEGIN; COMMIT; COMMIT

# What cannot be in a block.

BEGIN

DISCARD ALL

ROLLBACK

# When the modes of a transaction can be set; a savepoint brings the settings of its time back.

BEGIN; SAVEPOINT a; SET TRANSACTION ISOLATION LEVEL SERIALIZABLE

ROLLBACK

BEGIN; SAVEPOINT a; RELEASE a; SET TRANSACTION ISOLATION LEVEL SERIALIZABLE; SHOW transaction_isolation; COMMIT

BEGIN; SAVEPOINT a; SET work_mem = '1MB'; SELECT 1; ROLLBACK TO a; SHOW work_mem; SET TRANSACTION ISOLATION LEVEL SERIALIZABLE

ROLLBACK

BEGIN; SAVEPOINT a; SET TRANSACTION DEFERRABLE

ROLLBACK

BEGIN READ ONLY; SAVEPOINT a; SET TRANSACTION READ WRITE

ROLLBACK

BEGIN; SET work_mem = '1MB'; SAVEPOINT a; SAVEPOINT b; SET work_mem = '2MB'; SAVEPOINT c; SET work_mem = '3MB'

ROLLBACK TO c; SHOW work_mem

RELEASE b; SHOW work_mem

ROLLBACK TO a; SHOW work_mem

ROLLBACK; SHOW work_mem

# Savepoints in savepoints bring rows back, released or not.

BEGIN; INSERT INTO account VALUES (80, 1, 'x'); SAVEPOINT a; UPDATE account SET balance = 2 WHERE id = 80

SAVEPOINT b; UPDATE account SET balance = 3 WHERE id = 80; INSERT INTO account VALUES (81, 1, 'x'); UPDATE account SET balance = 4 WHERE id = 80

SAVEPOINT c; DELETE FROM account WHERE id = 80; INSERT INTO account VALUES (82, 1, 'x')

ROLLBACK TO c; SELECT id, balance FROM account WHERE id > 79 ORDER BY id

RELEASE b; SELECT id, balance FROM account WHERE id > 79 ORDER BY id

ROLLBACK TO a; SELECT id, balance FROM account WHERE id > 79 ORDER BY id

UPDATE account SET balance = 5 WHERE id = 80; COMMIT; SELECT id, balance FROM account WHERE id > 79 ORDER BY id

# READ ONLY ends with its savepoint.
BEGIN

SAVEPOINT s

SET TRANSACTION READ ONLY

RELEASE s

SHOW transaction_read_only

COMMIT

SELECT 1; COMMIT; VACUUM

ROLLBACK; DISCARD ALL

# The columns of a foreign key can change their types.
CREATE TABLE grown (id int PRIMARY KEY, code int UNIQUE, up int REFERENCES grown)

CREATE TABLE growing (k int PRIMARY KEY, owner int CONSTRAINT owned REFERENCES grown, code int REFERENCES grown (code) DEFERRABLE INITIALLY DEFERRED)

INSERT INTO grown VALUES (1, 10, NULL), (2, 20, 1)

INSERT INTO growing VALUES (1, 1, 10)

ALTER TABLE grown ALTER id TYPE bigint

DELETE FROM grown WHERE id = 1

ALTER TABLE growing ALTER owner TYPE bigint

INSERT INTO grown VALUES (1099511627776, 30, 2)

INSERT INTO growing VALUES (2, 1099511627776, 30)

INSERT INTO growing VALUES (3, 1099511627777, 30)

ALTER TABLE growing ALTER owner TYPE text

ALTER TABLE grown ALTER code TYPE text

ALTER TABLE growing ALTER owner TYPE bigint USING owner + 5

ALTER TABLE growing ALTER code TYPE int USING code + 1

ALTER TABLE grown ALTER code TYPE bigint USING code + 1

ALTER TABLE grown ALTER up TYPE bigint USING up + 7

ALTER TABLE grown ALTER code TYPE numeric

ALTER TABLE growing ALTER code TYPE numeric(5, 1)

ALTER TABLE growing DROP CONSTRAINT owned, ADD CONSTRAINT owned FOREIGN KEY (owner) REFERENCES grown ON DELETE CASCADE

SELECT conname, convalidated FROM pg_constraint WHERE conrelid IN ('grown'::regclass, 'growing'::regclass) ORDER BY 1

DELETE FROM grown WHERE id > 2

SELECT * FROM growing

ALTER TABLE grown DROP CONSTRAINT grown_code_key CASCADE, ALTER code TYPE text

DROP TABLE growing, grown

# A foreign key joins any types that PostgreSQL compares.
CREATE TABLE referenced0 (v varchar(4) PRIMARY KEY)

CREATE TABLE referring0 (k int PRIMARY KEY, v char(4))

CREATE INDEX ON referring0 (v)

INSERT INTO referenced0 VALUES ('no')

INSERT INTO referring0 VALUES (1, 'no'), (2, NULL)

ALTER TABLE referring0 ADD FOREIGN KEY (v) REFERENCES referenced0 ON UPDATE CASCADE

INSERT INTO referring0 VALUES (3, 'no')

INSERT INTO referring0 VALUES (4, 'se')

DELETE FROM referenced0

UPDATE referenced0 SET v = 'dk'

SELECT * FROM referring0 ORDER BY k

DROP TABLE referring0, referenced0

CREATE TABLE referenced1 (v char(4) PRIMARY KEY)

CREATE TABLE referring1 (k int PRIMARY KEY, v text)

CREATE INDEX ON referring1 (v)

INSERT INTO referenced1 VALUES ('no')

INSERT INTO referring1 VALUES (1, 'no  '), (2, NULL)

ALTER TABLE referring1 ADD FOREIGN KEY (v) REFERENCES referenced1 ON UPDATE CASCADE

INSERT INTO referring1 VALUES (3, 'no  ')

INSERT INTO referring1 VALUES (4, 'se')

DELETE FROM referenced1

UPDATE referenced1 SET v = 'dk'

SELECT * FROM referring1 ORDER BY k

DROP TABLE referring1, referenced1

CREATE TABLE referenced2 (v numeric PRIMARY KEY)

CREATE TABLE referring2 (k int PRIMARY KEY, v int)

CREATE INDEX ON referring2 (v)

INSERT INTO referenced2 VALUES ('5.0')

INSERT INTO referring2 VALUES (1, '5'), (2, NULL)

ALTER TABLE referring2 ADD FOREIGN KEY (v) REFERENCES referenced2 ON UPDATE CASCADE

INSERT INTO referring2 VALUES (3, '5')

INSERT INTO referring2 VALUES (4, '6')

DELETE FROM referenced2

UPDATE referenced2 SET v = '7.00'

SELECT * FROM referring2 ORDER BY k

DROP TABLE referring2, referenced2

CREATE TABLE referenced3 (v float8 PRIMARY KEY)

CREATE TABLE referring3 (k int PRIMARY KEY, v bigint)

CREATE INDEX ON referring3 (v)

INSERT INTO referenced3 VALUES ('5')

INSERT INTO referring3 VALUES (1, '5'), (2, NULL)

ALTER TABLE referring3 ADD FOREIGN KEY (v) REFERENCES referenced3 ON UPDATE CASCADE

INSERT INTO referring3 VALUES (3, '5')

INSERT INTO referring3 VALUES (4, '6')

DELETE FROM referenced3

UPDATE referenced3 SET v = '7'

SELECT * FROM referring3 ORDER BY k

DROP TABLE referring3, referenced3

CREATE TABLE referenced4 (v real PRIMARY KEY)

CREATE TABLE referring4 (k int PRIMARY KEY, v numeric)

CREATE INDEX ON referring4 (v)

INSERT INTO referenced4 VALUES ('0.5')

INSERT INTO referring4 VALUES (1, '0.50'), (2, NULL)

ALTER TABLE referring4 ADD FOREIGN KEY (v) REFERENCES referenced4 ON UPDATE CASCADE

INSERT INTO referring4 VALUES (3, '0.50')

INSERT INTO referring4 VALUES (4, '6')

DELETE FROM referenced4

UPDATE referenced4 SET v = '1.5'

SELECT * FROM referring4 ORDER BY k

DROP TABLE referring4, referenced4

CREATE TABLE referenced5 (v timestamp PRIMARY KEY)

CREATE TABLE referring5 (k int PRIMARY KEY, v date)

CREATE INDEX ON referring5 (v)

INSERT INTO referenced5 VALUES ('2020-01-01')

INSERT INTO referring5 VALUES (1, '2020-01-01'), (2, NULL)

ALTER TABLE referring5 ADD FOREIGN KEY (v) REFERENCES referenced5 ON UPDATE CASCADE

INSERT INTO referring5 VALUES (3, '2020-01-01')

INSERT INTO referring5 VALUES (4, '2020-01-02')

DELETE FROM referenced5

UPDATE referenced5 SET v = '2021-01-01'

SELECT * FROM referring5 ORDER BY k

DROP TABLE referring5, referenced5

CREATE TABLE referenced6 (v date PRIMARY KEY)

CREATE TABLE referring6 (k int PRIMARY KEY, v timestamp)

CREATE INDEX ON referring6 (v)

INSERT INTO referenced6 VALUES ('2020-01-01')

INSERT INTO referring6 VALUES (1, '2020-01-01'), (2, NULL)

ALTER TABLE referring6 ADD FOREIGN KEY (v) REFERENCES referenced6 ON UPDATE CASCADE

INSERT INTO referring6 VALUES (3, '2020-01-01')

INSERT INTO referring6 VALUES (4, '2020-01-01 12:00')

DELETE FROM referenced6

UPDATE referenced6 SET v = '2021-01-01'

SELECT * FROM referring6 ORDER BY k

DROP TABLE referring6, referenced6

CREATE TABLE referenced7 (v timestamptz PRIMARY KEY)

CREATE TABLE referring7 (k int PRIMARY KEY, v timestamp)

CREATE INDEX ON referring7 (v)

INSERT INTO referenced7 VALUES ('2020-01-01 10:00')

INSERT INTO referring7 VALUES (1, '2020-01-01 10:00'), (2, NULL)

ALTER TABLE referring7 ADD FOREIGN KEY (v) REFERENCES referenced7 ON UPDATE CASCADE

INSERT INTO referring7 VALUES (3, '2020-01-01 10:00')

INSERT INTO referring7 VALUES (4, '2020-01-01')

DELETE FROM referenced7

UPDATE referenced7 SET v = '2021-01-01'

SELECT * FROM referring7 ORDER BY k

DROP TABLE referring7, referenced7

CREATE TABLE referenced8 (v interval PRIMARY KEY)

CREATE TABLE referring8 (k int PRIMARY KEY, v time)

CREATE INDEX ON referring8 (v)

INSERT INTO referenced8 VALUES ('1 hour')

INSERT INTO referring8 VALUES (1, '01:00'), (2, NULL)

ALTER TABLE referring8 ADD FOREIGN KEY (v) REFERENCES referenced8 ON UPDATE CASCADE

INSERT INTO referring8 VALUES (3, '01:00')

INSERT INTO referring8 VALUES (4, '02:00')

DELETE FROM referenced8

UPDATE referenced8 SET v = '3 hours'

SELECT * FROM referring8 ORDER BY k

DROP TABLE referring8, referenced8

CREATE TABLE whole (v int PRIMARY KEY)

CREATE TABLE fraction (v numeric REFERENCES whole)

CREATE TABLE fraction (v text REFERENCES whole)

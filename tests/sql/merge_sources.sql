# A column of the source is computed only for the rows whose action reads it.
CREATE TABLE prices (id int PRIMARY KEY, cents int)

CREATE TABLE imported (id int PRIMARY KEY, price text)

INSERT INTO prices VALUES (1, 10), (2, 20)

INSERT INTO imported VALUES (1, '11'), (2, 'none'), (3, '33'), (4, 'none')

MERGE INTO prices USING (SELECT id, price, price::int AS cents FROM imported) s ON prices.id = s.id WHEN MATCHED AND price <> 'none' THEN UPDATE SET cents = s.cents WHEN NOT MATCHED AND price <> 'none' THEN INSERT VALUES (s.id, s.cents)

TABLE prices

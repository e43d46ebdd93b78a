# A row whose fields are all NULL differs from NULL.

CREATE TABLE blank (k int, v text)

CREATE TABLE blank_inputs (n int PRIMARY KEY, j json)

INSERT INTO blank_inputs VALUES (1, '{}'), (2, NULL), (3, '{"k": 3}'), (4, '{"k": null}')

SELECT to_json(json_populate_record(NULL::blank, '{}')), to_json(jsonb_populate_record(NULL::blank, '{}'))

SELECT to_json(json_populate_record(NULL::blank, json_object_agg('other', 1)))

SELECT to_json(json_populate_record(NULL::blank, NULL)), to_json(jsonb_populate_record(ROW(NULL, NULL)::blank, NULL))

SELECT n, json_populate_record(NULL::blank, j)::text, json_populate_record(NULL::blank, j) IS NULL FROM blank_inputs ORDER BY n

SELECT a.n, json_populate_record(b, a.j)::text FROM blank_inputs a LEFT JOIN blank_inputs b ON b.n = a.n + 3 ORDER BY 1

SELECT generate_series(1, 3), to_json(json_populate_recordset(NULL::blank, '[{}, {"k": 1}]'))

SELECT * FROM json_populate_record(NULL::blank, NULL)

# Functions in SQL.

CREATE FUNCTION blank_sql(n int) RETURNS blank STRICT LANGUAGE sql AS 'SELECT NULL::int, NULL::text WHERE n = 1'

CREATE FUNCTION blank_outputs(n int, OUT a int, OUT b int) LANGUAGE sql AS 'SELECT NULL::int, NULL::int WHERE n = 1'

SELECT to_json(blank_sql(1)), to_json(blank_sql(2)), to_json(blank_sql(NULL)), (blank_sql(2)).k

SELECT n, blank_sql(n)::text, blank_outputs(n)::text FROM blank_inputs ORDER BY n

SELECT count(blank_sql(n)) FROM blank_inputs

SELECT *, to_json(r), to_json(blank_sql(2)) FROM blank_sql(2) r

# Functions in PL/pgSQL.

CREATE FUNCTION blank_strict(n int, OUT a int, OUT b int) STRICT LANGUAGE plpgsql AS 'BEGIN END'

CREATE FUNCTION blank_output(n int, OUT r blank) LANGUAGE plpgsql AS 'BEGIN IF n = 1 THEN r.k := NULL; END IF; END'

SELECT to_json(blank_strict(1)), to_json(blank_strict(NULL)), to_json(blank_output(1)), to_json(blank_output(2))

CREATE FUNCTION blank_case(n int) RETURNS blank LANGUAGE plpgsql AS $$
DECLARE r blank;
BEGIN
  CASE n
    WHEN 1 THEN RETURN NULL;
    WHEN 2 THEN RETURN ROW(NULL::int, NULL::text);
    WHEN 3 THEN NULL;
    WHEN 4 THEN SELECT * INTO r FROM blank;
    WHEN 5 THEN r.k := NULL;
    WHEN 6 THEN r.k := 1; r := NULL;
    WHEN 7 THEN RETURN blank_sql(1);
    WHEN 8 THEN RETURN blank_sql(2);
    WHEN 9 THEN r := blank_sql(1);
    WHEN 10 THEN r := blank_sql(2);
    WHEN 11 THEN r := json_populate_record(r, '{}');
    WHEN 12 THEN r := json_populate_record(r, NULL);
    WHEN 13 THEN PERFORM blank_sql(2); r.v := found;
    WHEN 14 THEN r := blank_sql(2); r.k := 1;
    WHEN 15 THEN FOR r IN SELECT * FROM blank LOOP END LOOP;
    WHEN 16 THEN EXECUTE 'SELECT * FROM blank' INTO r;
  END CASE;
  RETURN r;
END $$

SELECT string_agg(n || coalesce(blank_case(n)::text, '-'), ' ' ORDER BY n) FROM generate_series(1, 16) n

# A set that ends before another in the select list is padded with NULL.

CREATE FUNCTION blank_set() RETURNS SETOF blank LANGUAGE plpgsql AS $$
BEGIN
  RETURN NEXT NULL;
  RETURN NEXT blank_sql(1);
  RETURN QUERY SELECT 1, 'a';
END $$

SELECT generate_series(1, 4), to_json(blank_set()), (blank_set()).k

SELECT blank_set()::text

SELECT * FROM blank_set()

DROP FUNCTION blank_sql, blank_outputs, blank_strict, blank_output, blank_case, blank_set

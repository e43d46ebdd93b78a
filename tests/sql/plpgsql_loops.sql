# From its second pass on, a loop takes shortcuts. They must change no result and no error.

DO $$ DECLARE s smallint := 1; n bigint := 0; f float8 := 1; b bool; BEGIN
FOR i IN REVERSE 7..-7 BY 2 LOOP
  s := s + i; n := (n * 3 - i / 2 + i % 3) # (i & 6 | 1); f := f * 2 / 4 + i - f;
  b := i > 0 AND NOT s <= 9 OR f < 0 OR i = -3;
  CASE i % 3 WHEN 0 THEN n := n + 1; ELSE n := n - f; END CASE;
  RAISE NOTICE '% % % %', s, n, f, b;
END LOOP; END $$

DO $$ DECLARE s smallint := 1; BEGIN LOOP s := s * 2; END LOOP; END $$

DO $$ DECLARE n int := -1; m bigint; BEGIN LOOP m := n * 2; n := m; END LOOP; EXCEPTION WHEN OTHERS THEN RAISE NOTICE '% %', m, sqlerrm; END $$

DO $$ DECLARE n bigint := 1; BEGIN LOOP n := n + n; END LOOP; END $$

DO $$ DECLARE n int; BEGIN FOR i IN -3..3 LOOP n := 6 % i; END LOOP; END $$

DO $$ DECLARE f float8 := 2; BEGIN LOOP f := f * f; END LOOP; END $$

DO $$ DECLARE f float8 := 0.5; BEGIN LOOP f := f * f; END LOOP; END $$

DO $$ DECLARE n int; m int NOT NULL := 0; BEGIN FOREACH n IN ARRAY '{1,2,NULL}'::int[] LOOP
  IF n > 0 OR m > 0 THEN m := m + n; END IF; END LOOP; END $$

# Arrays change in place, and their copies do not.

DO $$ DECLARE a text[]; b text[]; c varchar(2)[]; i int; BEGIN
FOREACH i IN ARRAY '{3,4,7,1,4,-2,5,3}'::int[] LOOP
  b := a; a[i] := nullif(repeat('é', coalesce(cardinality(a), 1)), 'éé'); a := a || i::text; c := c || 'a  '::varchar;
  RAISE NOTICE '% % %', a, b, c;
END LOOP; END $$

DO $$ DECLARE a numeric(3, 1)[] := '{{1,2},{3,4}}'; BEGIN a[2][1] := 1.26; a[3][1] := 0;
EXCEPTION WHEN OTHERS THEN RAISE NOTICE '% %', a, sqlerrm; END $$

DO $$ DECLARE r record; BEGIN SELECT NULL::int[] AS a INTO r;
FOR i IN 1..3 LOOP r.a[i] := (SELECT sum(n) FROM generate_series(1, i) n); END LOOP; RAISE NOTICE '%', r; r.a[NULL] := 1; END $$

DO $$ DECLARE a numeric[] := '{0}'; b int[]; BEGIN
FOR i IN 2..5000 LOOP a[i] := a[i - 1] + cardinality(a); b := array_append(b, i); END LOOP; RAISE NOTICE '% %', a[5000], b[4999]; END $$

SELECT lanname FROM pg_language WHERE lanplcallfoid <> 0

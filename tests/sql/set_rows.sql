# A function with several columns gives NULL, not a row of NULLs, once it has no more rows.
SELECT jsonb_each('{"a": 1, "b": null}'), generate_series(1, 3)

SELECT (e).key, (e).value FROM (SELECT jsonb_each_text('{"a": 1}') e, generate_series(1, 2)) s

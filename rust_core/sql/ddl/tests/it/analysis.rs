//! Tests of the counts in EXPLAIN ANALYZE, and of the statistics of ANALYZE and their use.

use phantom_base::sqlstate;
use phantom_catalog::{Statistics, place_of};
use phantom_executor::KeySpan;
use phantom_ir::bound::{Command, Query, Relation};

use super::*;

fn analyzed(database: &Database, options: &str, text: &str, rows: u32) -> String {
    let text = format!("EXPLAIN (ANALYZE, TIMING OFF, SUMMARY OFF{options}) {text}");
    let ran = database.run_with(&text, &[], rows, PLENTY).unwrap_or_else(|e| panic!("{text}: {e}"));
    shown(&ran.rows).replace("; ", "\n")
}

#[test]
fn steps_tell_how_many_rows_they_had() {
    let mut database = shop();
    database.index("people", &[3], false);
    for (text, wanted) in [
        (
            "SELECT name FROM people WHERE name > 'B' AND id < 4",
            "\
Index Scan using people_pkey on people (actual rows=2 loops=1)
  Index Cond: (id < 4)
  Filter: (name > 'B'::text)
  Rows Removed by Filter: 1",
        ),
        (
            "SELECT name FROM people ORDER BY age LIMIT 1",
            "\
Limit (actual rows=1 loops=1)
  ->  Incremental Sort (actual rows=1 loops=1)
        Sort Key: age
        Presorted Key: age
        ->  Index Scan using people_0 on people (actual rows=1 loops=1)",
        ),
        (
            "SELECT p.name, count(*) FROM people p JOIN orders o ON o.person = p.id \
             GROUP BY 1 HAVING count(*) > 1",
            "\
HashAggregate (actual rows=1 loops=1)
  Group Key: p.name
  Filter: (count(*) > 1)
  Rows Removed by Filter: 1
  ->  Hash Join (actual rows=3 loops=1)
        Hash Cond: (p.id = o.person)
        ->  Seq Scan on people p (actual rows=4 loops=1)
        ->  Hash (actual rows=4 loops=1)
              ->  Seq Scan on orders o (actual rows=4 loops=1)",
        ),
        (
            "SELECT (SELECT count(*) FROM orders o WHERE o.person = p.id) FROM people p",
            "\
Seq Scan on people p (actual rows=4 loops=1)
  SubPlan 1
    ->  Aggregate (actual rows=1 loops=4)
          ->  Index Scan using orders_pkey on orders o (actual rows=1 loops=4)
                Index Cond: (o.person = p.id)",
        ),
        (
            "SELECT (SELECT true FROM notes LIMIT 1) FROM people WHERE id = 7",
            "\
Index Scan using people_pkey on people (actual rows=0 loops=1)
  Index Cond: (people.id = 7)
  SubPlan 1
    ->  Limit (never executed)
          ->  Seq Scan on notes (never executed)",
        ),
        ("SELECT 1", "Result (actual rows=1 loops=1)"),
    ] {
        for rows in [1, 8_192] {
            assert_eq!(analyzed(&database, "", text, rows), wanted, "{text}");
        }
    }
}

#[test]
fn a_write_happens_and_tells_of_itself() {
    let database = shop();
    let text = "EXPLAIN (ANALYZE, TIMING OFF, SUMMARY OFF) \
                UPDATE people SET age = 5 WHERE id <> 2 RETURNING name";
    let ran = database.run(text);
    assert_eq!((ran.finished.count, ran.finished.writes.len()), (3, 3));
    let wanted = "Update on people (actual rows=3 loops=1); \
                  \u{20} ->  Seq Scan on people (actual rows=3 loops=1); \
                  \u{20}       Filter: (id <> 2); \
                  \u{20}       Rows Removed by Filter: 1";
    assert_eq!(shown(&ran.rows), wanted);
    let error = database.refused("EXPLAIN ANALYZE SELECT 1 / (id - 2) FROM people");
    assert_eq!(error.sqlstate, sqlstate::DIVISION_BY_ZERO);
}

#[test]
fn explain_analyze_prints_times_in_text_and_json() {
    let database = shop();
    let explained = shown(&database.rows("EXPLAIN ANALYZE SELECT 1 FROM people LIMIT 2"));
    let wanted = "Limit (actual time=0.000..0.000 rows=2 loops=1); \
                  \u{20} ->  Seq Scan on people (actual time=0.000..0.000 rows=2 loops=1); \
                  \u{20}       Keys Read: 2; Planning Time: 0.000 ms; Execution Time: 0.000 ms";
    assert_eq!(explained, wanted);
    let explained = shown(&database.rows("EXPLAIN (ANALYZE, FORMAT JSON) SELECT 1 FROM people"));
    let wanted = r#"[
  {
    "Plan": {
      "Node Type": "Seq Scan",
      "Relation Name": "people",
      "Alias": "people",
      "Keys Read": "4",
      "Actual Startup Time": 0.000,
      "Actual Total Time": 0.000,
      "Actual Rows": 4,
      "Actual Loops": 1
    },
    "Planning Time": 0.000,
    "Triggers": [
    ],
    "Execution Time": 0.000
  }
]"#;
    assert_eq!(explained, wanted);
}

/// Analyzes a table, and stores the statistics in the catalog.
fn analyze(database: &mut Database, storage: Option<&dyn Storage>, name: &str) -> Arc<Statistics> {
    let table = database.catalog.table("public", name).unwrap().clone();
    database.rows.entry(place_of(&table).0.oid).or_default();
    let relations = vec![Relation { table: table.oid, version: table.version }];
    let command = Command::Analyze(phantom_ir::bound::Survey::Columns(Vec::new()));
    let query = Query { command, relations, ..Query::select(Vec::new(), Vec::new()) };
    let fragment = Fragment::new(FragmentInput {
        query: Arc::new(query),
        tables: vec![table.clone()],
        parameters: [].into(),
        eval: eval(),
        defers: false,
        hidden_keys: Vec::new(),
        memory: QueryMemory::alone(PLENTY),
        clock: None,
        known: Vec::new(),
    });
    let ran = run(fragment.unwrap(), storage.unwrap_or(database), 1_000).unwrap();
    let [write] = ran.finished.writes.as_slice() else { panic!("it writes one row") };
    let found = Statistics::decode(write.row.as_ref().unwrap()).unwrap().map(Arc::new).unwrap();
    let known = vec![(table.oid, Some(Arc::clone(&found)))];
    database.catalog = database.catalog.with_statistics(known);
    found
}

/// A table where `a` counts from 0, and `b` is its last digit, with NULL for 0.
fn numbers(count: i32) -> Database {
    let mut database = Database::default();
    database.create("numbers", &[("A", TypeId::INT4), ("b", TypeId::INT4)], &[1]);
    for n in 0..count {
        let digit = if n % 10 == 0 { Datum::Null } else { Datum::Int4(n % 10) };
        database.put("numbers", &[Datum::Int4(n), digit], 7);
    }
    database
}

/// The row estimate that EXPLAIN gives for a query.
fn expected(database: &Database, text: &str) -> Option<f64> {
    let explained = shown(&database.rows(&format!("EXPLAIN {text}")));
    let (_, rest) = explained.split_once("(rows=")?;
    rest.split_once(')').map(|(rows, _)| rows.parse().unwrap())
}

#[test]
fn rows_are_estimated_only_with_statistics() {
    let mut database = numbers(1_000);
    let all = "SELECT a FROM numbers";
    assert_eq!(expected(&database, all), None);
    analyze(&mut database, None, "numbers");
    for condition in [
        "true",
        "a < 250",
        "a >= 900",
        "a BETWEEN 100 AND 199",
        "b = 3",
        "b <> 3",
        "b IS NULL",
        "b IS NOT NULL",
        "a IN (1, 2, 3)",
        "b = 3 OR b = 4",
        "a = 77",
        "a > 5000",
        "b = 3 AND a < 500",
        "b > 3 AND b < 7",
        "3 >= b",
    ] {
        let text = format!("{all} WHERE {condition}");
        let found = u32::try_from(database.rows(&text).len()).map_or(f64::MAX, f64::from);
        let explained = expected(&database, &text);
        let explained = explained.unwrap_or_else(|| panic!("{condition} is estimated"));
        assert!(
            (explained - found).abs() <= 1.0 + found / 20.0,
            "{condition}: {explained}, not {found}"
        );
    }
    for unknown in ["a + 1 = 5", "a % 2 = 0", "b = 3 AND a + b = 4"] {
        assert_eq!(expected(&database, &format!("{all} WHERE {unknown}")), None, "{unknown}");
    }
    let off = format!("EXPLAIN (COSTS OFF) {all}");
    assert_eq!(shown(&database.rows(&off)), "Seq Scan on numbers");
    assert_eq!(expected(&database, "SELECT b, count(*) FROM numbers GROUP BY b"), Some(10.0));
}

/// Storage that reports 16 KiB per row.
struct Wide<'d>(&'d Database);

impl Wide<'_> {
    fn keys(&self, table: &Table, (start, end): KeySpan<'_>) -> Vec<Vec<u8>> {
        let mut rows = self.0.scan(table, start, end).unwrap();
        let mut keys = Vec::new();
        while let Some(row) = rows.next().unwrap() {
            keys.push(row.key.to_vec());
        }
        keys
    }
}

impl Storage for Wide<'_> {
    fn get(&self, table: &Table, key: &[u8]) -> Result<Option<StoredRow>> {
        self.0.get(table, key)
    }

    fn get_cached(&self, table: &Table, key: &[u8]) -> Result<Fetch> {
        self.0.get_cached(table, key)
    }

    fn size_bytes(&self, table: &Table, span: KeySpan<'_>) -> Result<u64> {
        Ok((self.keys(table, span).len() as u64) << 14)
    }

    fn keys_between(&self, table: &Table, span: KeySpan<'_>, count: usize) -> Result<Vec<Vec<u8>>> {
        let keys = self.keys(table, span);
        let stride = keys.len().div_ceil(count);
        Ok(keys.into_iter().step_by(stride).skip(1).collect())
    }

    fn scan(
        &self,
        table: &Table,
        start: Option<&[u8]>,
        end: Option<&[u8]>,
    ) -> Result<Box<dyn RowSource>> {
        self.0.scan(table, start, end)
    }

    fn scan_back(
        &self,
        table: &Table,
        start: Option<&[u8]>,
        end: Option<&[u8]>,
    ) -> Result<Box<dyn RowSource>> {
        self.0.scan_back(table, start, end)
    }
}

#[test]
fn a_large_table_is_analyzed_from_a_sample() {
    let mut database = numbers(6_000);
    let same = numbers(6_000);
    database.rows.entry(2619).or_default();
    let mut storage = Database { catalog: same.catalog.clone(), rows: same.rows };
    storage.rows.insert(2619, Map::new());
    let found = analyze(&mut database, Some(&Wide(&storage)), "numbers");
    let rows = found.rows.unwrap();
    assert!((5_400.0..6_600.0).contains(&rows), "{rows} rows");
    let [a, b] = found.columns.as_slice() else { panic!("two columns") };
    assert_eq!((a.distinct, b.distinct), (-1.0, 9.0));
    assert!((0.05..0.15).contains(&b.nulls), "{}", b.nulls);
}

/// The shop with many more orders, some of unknown people.
fn busy_shop() -> Database {
    let mut database = crate::shop();
    for n in 10..400_i32 {
        let price = Datum::Numeric(phantom_types::Numeric::from_i128(i128::from(n % 9), 0));
        let row = [Datum::Int8(i64::from(n % 5 + 2)), Datum::Int4(n), price, Datum::Null];
        database.put("orders", &row, 7);
    }
    database
}

#[test]
fn a_join_builds_the_smaller_side_and_returns_the_same() {
    let plain = busy_shop();
    let mut known = busy_shop();
    for table in ["people", "orders", "notes"] {
        analyze(&mut known, None, table);
    }
    let sorted = |database: &Database, text: &str, rows: u32| {
        let ran = database.run_with(text, &[], rows, PLENTY).unwrap();
        let mut lines: Vec<String> =
            ran.rows.iter().map(|row| shown(std::slice::from_ref(row))).collect();
        lines.sort();
        lines
    };
    for (text, node) in [
        ("SELECT p.id, number FROM people p JOIN orders o ON person = id", "Hash Join"),
        ("SELECT p.id, number FROM orders o JOIN people p ON person = id", "Hash Join"),
        ("SELECT id, number FROM people LEFT JOIN orders ON person = id", "Hash Right Join"),
        (
            "SELECT id, number FROM people LEFT JOIN orders ON person = id AND number > 100 * id",
            "Hash Right Join",
        ),
        (
            "SELECT name FROM people WHERE EXISTS (SELECT 1 FROM orders WHERE person = id)",
            "Hash Right Semi Join",
        ),
        (
            "SELECT name FROM people WHERE NOT EXISTS \
             (SELECT 1 FROM orders WHERE person = id AND number > 5 * age)",
            "Hash Right Anti Join",
        ),
        ("SELECT number, name FROM orders LEFT JOIN people ON person = id", "Hash Left Join"),
    ] {
        let explained = shown(&known.rows(&format!("EXPLAIN (COSTS OFF) {text}")));
        assert!(explained.starts_with(node), "{text}: {explained}");
        let (_, built) = explained.split_once("->  Hash; ").expect("one side is built");
        assert!(built.trim_start().starts_with("->  Seq Scan on people"), "{text}: {explained}");
        for rows in [1, 7, 8_192] {
            assert_eq!(sorted(&known, text, rows), sorted(&plain, text, rows), "{text}");
        }
    }
}

#[test]
fn inner_joins_begin_with_small_results() {
    let mut database = busy_shop();
    let text = "SELECT note FROM orders o, people p, notes n \
                WHERE o.person = p.id AND n.person = p.id AND p.name = 'Ada'";
    let scans = |database: &Database| -> Vec<String> {
        let explained = shown(&database.rows(&format!("EXPLAIN (COSTS OFF) {text}")));
        let lines = explained.split("; ").filter_map(|line| line.split_once("Seq Scan on "));
        lines.map(|(_, table)| table.split(' ').next().unwrap().to_owned()).collect()
    };
    assert_eq!(scans(&database), ["orders", "people", "notes"]);
    analyze(&mut database, None, "people");
    analyze(&mut database, None, "notes");
    assert_eq!(scans(&database), ["orders", "people", "notes"], "of one nothing is known");
    let before = database.rows(text);
    analyze(&mut database, None, "orders");
    assert_eq!(scans(&database), ["orders", "notes", "people"]);
    assert_eq!(database.rows(text).len(), before.len());
}

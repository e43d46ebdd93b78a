//! Expression and partial indexes: entries follow the rows, and scans through them miss no row.

use phantom_base::{Error, Random, Result, SeededRandom, sqlstate};
use phantom_binder::bind::SessionContext;
use phantom_catalog::{Index, IndexKey, Table};
use phantom_ir::bound::{Expr, ExprKind};
use phantom_ir::scalar::Scope;
use phantom_optimizer::implied::{Premises, bare};
use phantom_settings::Settings;
use phantom_statement::Body;
use phantom_statement::schema::SchemaChange;
use phantom_types::{Datum, TypeId};

use crate::{Database, shown};

impl Database {
    /// Runs CREATE INDEX, and builds the entries of the existing rows.
    pub(super) fn create_index(&mut self, text: &str) -> Result<()> {
        let (settings, eval) = (Settings::new("ada"), crate::eval());
        let context = SessionContext {
            catalog: &self.catalog,
            settings: &settings,
            role: "ada",
            eval: &eval,
            session: None,
            ddl: phantom_ddl::bind_ddl,
        };
        let Body::Schema(change) = phantom_binder::bind::prepare(text, &[], context)?.body else {
            panic!("{text}: no change")
        };
        let SchemaChange::CreateIndex(create) = &change else { panic!("{text}: no index") };
        let (schema, name) = &create.table;
        let mut table = Table::clone(self.catalog.table(schema, name).unwrap());
        let oid = 30_000 + self.rows.len() as u32;
        let key = |column: &str| IndexKey {
            column: table.attnum(column).unwrap_or_default(),
            ..IndexKey::default()
        };
        let new = &create.index;
        let index = Index {
            oid,
            storage_id: oid,
            name: format!("{name}_{}", table.indexes.len()),
            keys: new.keys.iter().map(|index_key| key(&index_key.column)).collect(),
            is_unique: new.is_unique,
            expressions: new.expressions.clone(),
            condition: new.condition.clone(),
            ..Index::default()
        };
        table.indexes.push(index);
        let formulas = change.index_formulas(&table, &[oid]);
        self.fill(table, formulas)
    }

    /// Whether a query reads a secondary index.
    fn reads_index(&self, text: &str) -> bool {
        shown(&self.rows(&format!("EXPLAIN {text}"))).contains("using r_")
    }
}

/// The rows of `r`: all combinations of numbers, a text and a boolean, including NULLs, or a random
/// subset.
pub(super) fn rows(random: Option<&mut SeededRandom>) -> Vec<Vec<Datum>> {
    let number = |at: i32| if at == 0 { Datum::Null } else { Datum::Int4(at - 1) };
    let mut rows = Vec::new();
    for a in 0..6 {
        for b in 0..3 {
            for word in [None, Some(""), Some("u"), Some("U"), Some("w")] {
                for flag in [Datum::Null, Datum::Bool(true), Datum::Bool(false)] {
                    let word = word.map_or(Datum::Null, Datum::text);
                    let id = i32::try_from(rows.len()).unwrap();
                    rows.push(vec![Datum::Int4(id), number(a), number(b), word, flag]);
                }
            }
        }
    }
    if let Some(random) = random {
        rows.retain(|_| random.one_in(8));
    }
    rows
}

pub(super) fn database(rows: &[Vec<Datum>]) -> Database {
    let mut database = Database::default();
    let (int4, text, bool) = (TypeId::INT4, TypeId::TEXT, TypeId::BOOL);
    let columns = [("ID", int4), ("a", int4), ("b", int4), ("t", text), ("f", bool)];
    database.create("r", &columns, &[1]);
    for row in rows {
        database.put("r", row, 7);
    }
    database
}

/// A condition over `r`.
pub(super) fn condition(random: &mut SeededRandom, depth: usize) -> String {
    fn pick<'t>(random: &mut SeededRandom, of: &[&'t str]) -> &'t str {
        of[random.below(of.len() as u64) as usize]
    }
    if depth > 0 && random.one_in(3) {
        let (a, b) = (condition(random, depth - 1), condition(random, depth - 1));
        return match random.below(4) {
            0 => format!("({a} OR {b})"),
            1 => format!("NOT ({a})"),
            _ => format!("({a} AND {b})"),
        };
    }
    let of = pick(random, &["a", "a", "a", "b", "(a + b)", "abs(a)", "coalesce(a, b)"]);
    let (one, other) = (random.below(6), random.below(6));
    match random.below(12) {
        0 => format!("{of} IS NOT NULL"),
        1 => format!("{of} IS NULL"),
        2 => format!("{of} IN ({one}, {other})"),
        3 => format!("{of} NOT IN ({one}, {other})"),
        4 => format!("{of} = ANY ('{{{one},{other},2}}')"),
        5 => pick(random, &["f", "NOT f", "f = true", "f IS TRUE", "f IS NOT TRUE"]).to_owned(),
        6 => pick(random, &["t = 'u'", "lower(t) = 'u'", "t IS NOT NULL", "t > 'U'"]).to_owned(),
        7 => format!("{one} < {of}"),
        _ => format!("{of} {} {one}", pick(random, &["=", "<>", "<", "<=", ">", ">="])),
    }
}

/// A bound WHERE condition, in the form in which conditions are compared.
fn filter(database: &Database, condition: &str) -> Expr {
    let planned = database.bind(&format!("SELECT FROM r WHERE {condition}")).unwrap();
    let always = Expr::condition(ExprKind::Const(Datum::Bool(true)));
    bare(planned.query.filter.as_ref().unwrap_or(&always), 0)
}

fn implies(premise: &Expr, condition: &Expr) -> bool {
    let constant = |value: &Expr| match &value.kind {
        ExprKind::Const(value) => Some(value.clone()),
        _ => None,
    };
    Premises { conditions: &[premise], constant: &constant }.imply(condition)
}

#[test]
fn an_implied_condition_holds_for_every_matching_row() {
    let rows = rows(None);
    let database = database(&rows);
    let (mut random, eval) = (SeededRandom::new(1), crate::eval());
    let all: Vec<(String, Expr, Vec<bool>)> = (0..700)
        .map(|_| {
            let text = condition(&mut random, 2);
            let filter = filter(&database, &text);
            let is_true =
                |row: &Vec<Datum>| Scope::new(&[], &eval).is_true(&filter, row.as_slice()).unwrap();
            let truths = rows.iter().map(is_true).collect();
            (text, filter, truths)
        })
        .collect();
    let mut found = 0;
    for (premise, of, truths) in &all {
        for (condition, wanted, others) in &all {
            if premise != condition && implies(of, wanted) {
                found += 1;
                let missed = truths.iter().zip(others).position(|(one, other)| *one && !other);
                let row = missed.map(|at| shown(&rows[at..=at]));
                assert_eq!(row, None, "{premise} does not imply {condition}");
            }
        }
    }
    assert!(found > 10_000, "{found} of {} pairs", all.len() * all.len());
}

#[test]
fn common_implications_are_recognized() {
    let database = database(&[]);
    for (premise, condition, is_implied) in [
        ("a = 3", "a > 1", true),
        ("a = 3", "a IS NOT NULL", true),
        ("a = 3", "a <> 4", true),
        ("a > 3", "a >= 3", true),
        ("a >= 3", "a > 3", false),
        ("a < 3", "a <> 3", true),
        ("a <= 3", "a <> 3", false),
        ("a BETWEEN 2 AND 4", "a > 1 AND a < 9", true),
        ("a IN (1, 2)", "a IN (5, 2, 1)", true),
        ("a IN (1, 7)", "a IN (5, 2, 1)", false),
        ("a = 1 OR a = 2", "a < 3", true),
        ("a = 1 OR b = 2", "a = 1", false),
        ("a = 1 AND f", "f", true),
        ("f = true", "f", true),
        ("f IS TRUE", "f", true),
        ("NOT f", "f = false", true),
        ("f IS NOT TRUE", "NOT f", false),
        ("lower(t) = 'u'", "t IS NOT NULL", true),
        ("coalesce(t, 'u') = 'u'", "t IS NOT NULL", false),
        ("a IS NULL", "a IS NOT NULL", false),
        ("a = 1 AND t IS NULL", "t IS NULL", true),
        ("t = 'x' OR t IS NULL", "t IS NOT NULL", false),
    ] {
        let found = implies(&filter(&database, premise), &filter(&database, condition));
        assert_eq!(found, is_implied, "{premise}: {condition}");
    }
}

#[test]
#[ignore = "slow"]
fn a_scan_misses_no_row_by_such_an_index() {
    let mut read = 0;
    for seed in 0..300 {
        let mut random = SeededRandom::new(seed);
        let rows = rows(Some(&mut random));
        let (plain, mut indexed) = (database(&rows), database(&rows));
        for key in ["a", "lower(t)", "(a + b)", "b, lower(t)"] {
            let kept = condition(&mut random, 1);
            let kept = if random.one_in(3) { String::new() } else { format!(" WHERE {kept}") };
            indexed.create_index(&format!("CREATE INDEX ON r ({key}){kept}")).unwrap();
        }
        for _ in 0..12 {
            let key = ["a = 2", "lower(t) = 'u'", "a + b = 3", "b = 1 AND lower(t) IN ('u', 'w')"]
                [random.below(4) as usize];
            let text = format!("SELECT id FROM r q WHERE {key} AND {}", condition(&mut random, 2));
            read += u32::from(indexed.reads_index(&text));
            let found = shown(&indexed.rows(&format!("{text} ORDER BY id")));
            assert_eq!(found, shown(&plain.rows(&format!("{text} ORDER BY id"))), "{seed}: {text}");
        }
    }
    assert!(read > 500, "an index was read {read} times");
}

#[test]
fn writes_maintain_expression_and_partial_indexes() {
    for rows_a_step in [1, 8_192] {
        let mut database = database(&rows(Some(&mut SeededRandom::new(3))));
        for index in ["(lower(t)) WHERE f", "((a + b)) WHERE t IS NOT NULL", "(a) WHERE b > 0"] {
            database.create_index(&format!("CREATE INDEX ON r {index}")).unwrap();
        }
        database.create_index("CREATE UNIQUE INDEX ON r (abs(id)) WHERE a > 1").unwrap();
        database.check_entries();
        for text in [
            "UPDATE r SET f = NOT f",
            "UPDATE r SET t = upper(t) WHERE a = 1",
            "UPDATE r SET b = b - 1",
            "UPDATE r SET a = CASE WHEN a > 1 THEN 0 ELSE 4 END",
            "UPDATE r SET id = -id WHERE f",
            "INSERT INTO r SELECT 1000 + id, b, a, t || 'x', f IS NULL FROM r",
            "INSERT INTO r SELECT -id, a, b, t, f FROM r WHERE a > 1 ON CONFLICT DO NOTHING",
            "DELETE FROM r WHERE f",
            "DELETE FROM r",
        ] {
            database.write(text, rows_a_step);
        }
    }
}

#[test]
fn only_rows_that_the_condition_lets_in_are_compared() {
    let refused = |error: Error| (error.sqlstate, error.detail.clone());
    let mut database = database(&[]);
    database.create_index("CREATE UNIQUE INDEX ON r (lower(t), (a + 1)) WHERE f").unwrap();
    database.write("INSERT INTO r SELECT 1, 1, 1, 'U', true", 9);
    database.write("INSERT INTO r SELECT 2, 1, 1, 'u', false", 9);
    let key = "Key (lower(t), (a + 1))=(u, 2)";
    let taken = (sqlstate::UNIQUE_VIOLATION, format!("{key} already exists."));
    assert_eq!(refused(database.refused("INSERT INTO r SELECT 3, 1, 1, 'u', true")), taken);
    assert_eq!(refused(database.refused("UPDATE r SET f = true WHERE b = 1")), taken);
    let made = database.create_index("CREATE UNIQUE INDEX ON r (lower(t), (a + 1))");
    let twice = (sqlstate::UNIQUE_VIOLATION, format!("{key} is duplicated."));
    assert_eq!(refused(made.unwrap_err()), twice);
}

//! Indexes that are read by ranges and in order: no row is missed, and the first are those of a full sort.

use phantom_base::{Random, SeededRandom};
use phantom_types::TypeId;

use crate::formulas::{condition, database, rows};
use crate::{Database, PLENTY, shown};

/// Random sort keys, each with its direction.
fn order(random: &mut SeededRandom) -> Vec<(&'static str, &'static str)> {
    let how = ["", "", " DESC", " DESC", " NULLS FIRST", " DESC NULLS LAST"];
    let how = how[random.below(how.len() as u64) as usize];
    let mut key = || {
        let of = ["a", "a", "b", "t", "lower(t)", "f", "(a + b)", "id"];
        let of = of[random.below(of.len() as u64) as usize];
        // Most people sort all columns in one direction.
        (of, if random.one_in(5) { " DESC" } else { how })
    };
    let mut keys = vec![key(), key(), key()];
    keys.truncate(1 + random.below(3) as usize);
    keys
}

#[test]
#[ignore = "slow"]
fn the_first_rows_are_those_of_a_full_sort() {
    let (mut presorted, mut by_range) = (0, 0);
    for seed in 0..300 {
        let mut random = SeededRandom::new(seed);
        let rows = rows(Some(&mut random));
        let (plain, mut indexed) = (database(&rows), database(&rows));
        for key in ["a", "b, a", "lower(t), b", "f, t", "(a + b), a"] {
            if random.one_in(3) {
                continue;
            }
            let kept = condition(&mut random, 0);
            let kept = if random.one_in(4) { format!(" WHERE {kept}") } else { String::new() };
            indexed.create_index(&format!("CREATE INDEX ON r ({key}){kept}")).unwrap();
        }
        for _ in 0..12 {
            let filter = match random.below(4) {
                0 => String::new(),
                1 => format!(" WHERE {}", condition(&mut random, 0)),
                _ => {
                    let of = ["a > 1", "a <= 2", "b = 1", "t LIKE 'u%'", "a BETWEEN 1 AND 3"];
                    let of = of[random.below(of.len() as u64) as usize];
                    format!(" WHERE {of} AND {}", condition(&mut random, 1))
                }
            };
            let mut keys = order(&mut random);
            // Ties may come in any order, so compare only the sort keys unless `id` is among them.
            let shows_rows = random.one_in(2);
            if shows_rows {
                keys.push(("id", ""));
            }
            let columns: Vec<&str> = keys.iter().map(|(of, _)| *of).collect();
            let columns = columns.join(", ");
            let keys: Vec<String> = keys.iter().map(|(of, how)| format!("{of}{how}")).collect();
            let (limit, offset) = (random.below(9), random.below(3));
            let text = format!(
                "SELECT {columns} FROM r{filter} ORDER BY {} LIMIT {limit} OFFSET {offset}",
                keys.join(", ")
            );
            let explained = shown(&indexed.rows(&format!("EXPLAIN {text}")));
            presorted += u32::from(explained.contains("Presorted Key"));
            by_range +=
                u32::from(explained.contains("using r_") && !explained.contains("Presorted Key"));
            let rows = [1, 3, 8_192][random.below(3) as usize];
            let found = indexed.run_with(&text, &[], rows, PLENTY).unwrap();
            assert_eq!(
                shown(&found.rows),
                shown(&plain.rows(&text)),
                "{seed}: {text}\n{explained}"
            );
        }
    }
    assert!(presorted > 700, "rows were in order {presorted} times");
    assert!(by_range > 200, "a range was read {by_range} times");
}

/// `many`: `a` falls as the key rises, and is NULL in some rows.
fn many() -> Database {
    let mut database = Database::default();
    let int4 = TypeId::INT4;
    database.create("many", &[("ID", int4), ("a", int4), ("b", int4)], &[1]);
    database.index("many", &[2], false);
    let text = "INSERT INTO many SELECT n, CASE WHEN n % 100 > 0 THEN 20000 - n END, n % 7 \
                FROM generate_series(1, 20000) n";
    database.write(text, 8_192);
    database
}

#[test]
fn a_few_rows_take_a_few_steps() {
    let database = many();
    for (text, wanted) in [
        ("SELECT id FROM many ORDER BY a LIMIT 3", "19999; 19998; 19997"),
        ("SELECT a FROM many ORDER BY a DESC NULLS LAST LIMIT 2", "19999; 19998"),
        ("SELECT a FROM many ORDER BY a NULLS FIRST LIMIT 2", "null; null"),
        ("SELECT id FROM many ORDER BY id DESC LIMIT 2 OFFSET 1", "19999; 19998"),
        ("SELECT a, id FROM many WHERE a > 500 ORDER BY a, id LIMIT 1", "501|19499"),
        ("SELECT id FROM many WHERE a < 3 ORDER BY id", "19998; 19999"),
        ("SELECT id FROM many WHERE a BETWEEN 7 AND 8 ORDER BY b", "19992; 19993"),
        ("SELECT count(*) FROM many WHERE a IS NULL", "200"),
        ("SELECT b FROM many WHERE a > 17 AND a < 19 LIMIT 5", "4"),
        ("SELECT id FROM many WHERE (a, id) > (500, 19500) ORDER BY a, id LIMIT 1", "19499"),
    ] {
        let found = database.run_with(text, &[], 100, PLENTY).unwrap();
        assert_eq!(shown(&found.rows), wanted, "{text}");
        assert!(found.steps < 20, "{text}: {} steps", found.steps);
    }
}

#[test]
fn an_index_that_names_too_many_rows_is_left_and_no_row_comes_twice() {
    let database = many();
    for (text, wanted) in [
        // Two of the rows come through the index, before the scan abandons it.
        ("SELECT id FROM many WHERE id IN (19990, 19980) OR id < 4 ORDER BY a LIMIT 4", 4),
        ("SELECT id FROM many WHERE a > 0 AND (b = 9 OR id IN (3, 19999, 19998)) LIMIT 9", 3),
        // The first query's rows lie close together, and the others' do not.
        ("SELECT id FROM many WHERE a BETWEEN 13001 AND 19000 AND b < 6", 5_091),
        ("SELECT id FROM many WHERE a IS NULL", 200),
        ("SELECT id FROM many WHERE a > 0 AND b = 3", 2_829),
        ("SELECT id FROM many WHERE a > 0 AND b = 3 ORDER BY id LIMIT 5", 5),
    ] {
        let mut found = database.rows(text);
        assert_eq!(found.len(), wanted, "{text}");
        found.sort_by(|a, b| a[0].compare(&b[0]));
        found.dedup();
        assert_eq!(found.len(), wanted, "{text}: a row comes twice");
    }
    // The index has the first; the second comes late in the table.
    let text = "SELECT id FROM many WHERE id IN (19990, 11001) OR id < 4 ORDER BY a LIMIT 3";
    assert_eq!(shown(&database.rows(text)), "19990; 11001; 3");
}

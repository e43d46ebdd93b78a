//! A fragment's memory is charged to the node's account, and released however the fragment
//! ends.

use phantom_base::sqlstate;
use phantom_memory::Account;

use super::*;

const ROWS: i32 = 64;
const ROW_BYTES: usize = 100 << 10;
/// The size of a batch's raw rows, and again of its decoded values.
const BATCH_BYTES: usize = 1 << 20;
const ALL_BYTES: usize = ROWS as usize * ROW_BYTES;

/// Statements that buffer rows between one-row steps, each with the least bytes that it holds.
const STATEMENTS: [(&str, usize); 11] = [
    ("SELECT b FROM wide", 2 * BATCH_BYTES),
    ("SELECT k FROM wide WHERE b > ''", BATCH_BYTES),
    ("SELECT b FROM wide ORDER BY b DESC", ALL_BYTES),
    ("SELECT DISTINCT b FROM wide", ALL_BYTES),
    ("SELECT b, count(*), max(b) FROM wide GROUP BY b", 2 * ALL_BYTES),
    ("SELECT length(string_agg(b, '' ORDER BY b DESC)) FROM wide", ALL_BYTES),
    ("SELECT max(w.b) FROM wide w CROSS JOIN numbers n", 2 * BATCH_BYTES),
    (
        "WITH RECURSIVE r AS (SELECT b FROM wide UNION ALL SELECT b FROM r WHERE b = '') \
         SELECT count(b) FROM r",
        2 * ALL_BYTES,
    ),
    ("SELECT max(b) OVER (ORDER BY b) FROM wide", ALL_BYTES),
    ("SELECT count(w.b) FROM numbers n JOIN wide w USING (k)", ALL_BYTES),
    ("UPDATE wide SET b = b || 'x' RETURNING b", ALL_BYTES),
];

fn wide() -> Database {
    let mut database = Database::default();
    database.create("wide", &[("K", TypeId::INT4), ("b", TypeId::TEXT)], &[1]);
    database.create("numbers", &[("K", TypeId::INT4)], &[1]);
    for row in 0..ROWS {
        let text = format!("{row:04}").repeat(ROW_BYTES / 4);
        database.put("wide", &[Datum::Int4(row), Datum::text(&text)], 1);
        database.put("numbers", &[Datum::Int4(row)], 1);
    }
    database
}

impl Database {
    fn accounted(&self, text: &str, account: &Arc<Account>) -> Result<Fragment> {
        let memory = QueryMemory::new(PLENTY, account.clone());
        self.fragment_of(text, &[], memory, eval())
    }
}

/// Runs at most `most` one-row steps. Returns whether the fragment ended, and the peak bytes held
/// between steps.
fn step(
    fragment: &mut Fragment,
    storage: &Database,
    account: &Account,
    most: usize,
) -> (bool, usize) {
    let mut peak = 0;
    for _ in 0..most {
        if let Step::Done(_) = fragment.step(storage, StepBudget { rows: 1 }).unwrap() {
            return (true, peak);
        }
        peak = peak.max(account.held());
    }
    (false, peak)
}

#[test]
fn memory_between_steps_is_charged_and_released_when_the_fragment_is_dropped() {
    let database = wide();
    for (text, least) in STATEMENTS {
        let account = Account::new(PLENTY);
        let mut fragment = database.accounted(text, &account).unwrap();
        let (has_ended, peak) = step(&mut fragment, &database, &account, usize::MAX);
        assert!(has_ended && peak >= least, "{text}: {peak} bytes of {least}");
        drop(fragment);
        assert_eq!(account.held(), 0, "{text}");
        for left_after in [0, 1, 20, 70, 100, 200] {
            let mut fragment = database.accounted(text, &account).unwrap();
            step(&mut fragment, &database, &account, left_after);
            drop(fragment);
            assert_eq!(account.held(), 0, "{text}, left after {left_after} steps");
        }
    }
}

#[test]
fn a_statement_over_the_limit_fails_and_releases_its_memory() {
    let database = wide();
    for (text, least) in STATEMENTS {
        let account = Account::new(least);
        let refused = database
            .accounted(text, &account)
            .and_then(|fragment| run(fragment, &database, 1))
            .expect_err(text);
        assert_eq!(refused.sqlstate, sqlstate::OUT_OF_MEMORY, "{text}: {refused}");
        assert!(refused.hint.contains("--sql-memory"), "{text}: {}", refused.hint);
        assert_eq!((account.held(), account.refused()), (0, 1), "{text}");
    }
}

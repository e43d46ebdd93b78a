//! Tests of statements that run in one go, by a kept plan.

use phantom_executor::{FragmentInput, ShortResult, Storage};
use phantom_memory::QueryMemory;
use phantom_statement::Planned;
use phantom_types::Datum;

use crate::{Database, PLENTY, eval, shop};

impl Database {
    fn short_input(&self, planned: &Planned, parameters: &[Datum]) -> FragmentInput {
        self.input(planned, parameters, QueryMemory::alone(PLENTY), eval())
    }

    fn attempt(&self, planned: &Planned, input: FragmentInput) -> Option<ShortResult> {
        let known = || self.catalog.known(&planned.tables, |_| None);
        planned.short_runs.attempt(input, self, self.catalog.version(), known)
    }

    /// The rows of a statement's second attempt, if that has run by a kept plan.
    pub(super) fn rows_by_kept_plan(
        &self,
        planned: &Planned,
        parameters: &[Datum],
    ) -> Option<Vec<Vec<Datum>>> {
        planned.short_runs.note_execution(500);
        self.attempt(planned, self.short_input(planned, parameters))?;
        let result = self.attempt(planned, self.short_input(planned, parameters))?;
        result
            .has_reused_plan
            .then(|| result.batches.iter().flat_map(phantom_types::Batch::to_rows).collect())
    }
}

#[test]
fn a_warm_statement_makes_few_allocations() {
    let mut database = shop();
    database.index("people", &[2], true);
    database.index("notes", &[1], false);
    let one = || Datum::Int4(1);
    let mut costly = Vec::new();
    for (text, value, bound) in [
        ("SELECT * FROM people WHERE name = $1 LIMIT 1", Datum::text("Ada"), 45),
        ("SELECT * FROM orders WHERE person = $1::int ORDER BY number DESC LIMIT 10", one(), 60),
        ("SELECT count(*) FROM notes WHERE person = $1", one(), 45),
        (
            "SELECT * FROM orders JOIN people ON id = person WHERE person = $1::int AND number = 1",
            one(),
            60,
        ),
        (
            "SELECT name, price, note FROM people JOIN orders o ON o.person = id
                JOIN notes n ON n.person = id WHERE id = $1 LIMIT 5",
            one(),
            95,
        ),
    ] {
        let planned = database.bind(text).unwrap();
        let parameters = [value];
        assert_ne!(database.rows_by_kept_plan(&planned, &parameters).expect(text).len(), 0);

        let input = database.short_input(&planned, &parameters);
        let made =
            allocation_counter::measure(|| assert!(database.attempt(&planned, input).is_some()));
        if made.count_total > bound {
            costly.push((text, made.count_total));
        }
    }
    assert_eq!(costly, []);
}

#[test]
fn a_statement_by_key_makes_few_allocations() {
    let database = shop();
    let eval = eval();
    for limit in ["", "LIMIT 21"] {
        let planned =
            database.bind(&format!("SELECT * FROM people WHERE id = $1 {limit}")).unwrap();
        let made = allocation_counter::measure(|| {
            let parameters = [Datum::Int4(1)];
            let run = planned.point.as_ref().expect("it is by key").run(&parameters, &eval);
            let touched = run.touches(&[], false).unwrap();
            let row = database.get(&planned.tables[0], &touched.keys()[0]).unwrap();
            assert_eq!(run.effect(&touched, &[row]).unwrap().count, 1);
        });
        assert!(made.count_total <= 20, "{limit}: {made:?}");
    }
}

//! IN subqueries that run once, as a set.

use phantom_ir::bound::{ExprKind, membership};

use crate::shop;

/// Otherwise the subquery runs once per value.
#[test]
fn an_uncorrelated_subquery_becomes_a_set() {
    let database = shop();
    for (inside, is_set) in [
        ("select id from people", true),
        ("select b.id + 1 from people b where b.age > 3", true),
        ("select max(id) from people", true),
        ("select id from people order by id limit 2", true),
        ("select id from people union select 7", true),
        ("select b.id from people b where b.age > a.age", false),
        ("select b.id + a.id from people b", false),
    ] {
        let text = format!("select 1 from people a where a.id not in ({inside})");
        let query = &database.bind(&text).expect("a statement").query;
        let mut sets = Vec::new();
        query.filter.as_ref().expect("a condition").any(&mut |expr| {
            if let ExprKind::Subquery(subquery) = &expr.kind {
                sets.push(membership(subquery).is_some());
            }
            false
        });
        assert_eq!(sets, [is_set], "{inside}");
    }
}

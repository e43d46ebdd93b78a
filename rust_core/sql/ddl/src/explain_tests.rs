//! Tests of the plans that EXPLAIN shows.

use phantom_functions::catalog::default_format;
use phantom_ir::bound::{ExprKind, JoinTree, Rows};
use phantom_statement::Body;
use phantom_types::format;

use crate::tests::bind_with;

fn explained(text: &str) -> String {
    let prepared = bind_with(text, &[]).unwrap_or_else(|error| panic!("{text}: {error}"));
    assert_eq!((prepared.tag(5).as_str(), prepared.is_write()), ("EXPLAIN", false));
    let Body::Query(planned) = &prepared.body else { panic!("{text}: a query") };
    let [JoinTree::Derived(derived)] = planned.query.from.as_slice() else { panic!("{text}") };
    let Rows::Values(rows) = &derived.rows else { panic!("{text}") };
    let mut lines = String::new();
    for row in rows {
        let ExprKind::Const(value) = &row[0].kind else { panic!("{text}") };
        format::write_text(value, &default_format(), &mut lines);
        lines.push('\n');
    }
    lines
}

#[test]
fn a_key_is_looked_up_whatever_its_value_and_a_table_read_without_one() {
    let by_key = "\
Index Scan using flights_pkey on flights f
  Index Cond: ((carrier = $1) AND (flight = 5))
  Filter: (delay > '2'::double precision)
";
    let text = "select * from flights f where carrier = $1 and flight = 5 and delay > 2";
    assert_eq!(explained(&format!("explain {text}")), by_key);
    let all = "Seq Scan on flights\n  Filter: (flight = 5)\n";
    assert_eq!(explained("explain (costs off) select 1 from flights where flight = 5"), all);
    assert_eq!(explained("explain values (1), (2)"), "Values Scan\n");
}

#[test]
fn steps_stand_above_those_that_they_take_rows_from() {
    let text = "explain select n.name, count(*) from flights f join carriers n using (carrier) \
                    where price > (select avg(price) from flights) \
                    group by 1 having count(*) > 2 order by 2 desc limit 3";
    let wanted = "\
Limit
  ->  Sort
        Sort Key: count(*) DESC
        ->  HashAggregate
              Group Key: n.name
              Filter: (count(*) > 2)
              ->  Hash Join
                    Hash Cond: (f.carrier = (n.carrier)::text)
                    ->  Seq Scan on flights f
                          Filter: (f.price > (SubPlan 1))
                          SubPlan 1
                            ->  Aggregate
                                  ->  Seq Scan on flights
                    ->  Hash
                          ->  Seq Scan on carriers n
";
    assert_eq!(explained(text), wanted);
}

#[test]
fn a_plan_is_printed_as_json() {
    let text = "explain (format json) update flights set delay = 1 where carrier = E'a\"b\\n'";
    let wanted = r#"[
  {
    "Plan": {
      "Node Type": "ModifyTable",
      "Operation": "Update",
      "Relation Name": "flights",
      "Alias": "flights",
      "Plans": [
        {
          "Node Type": "Index Scan",
          "Index Name": "flights_pkey",
          "Relation Name": "flights",
          "Alias": "flights",
          "Index Cond": "(carrier = 'a\"b\u000a'::text)"
        }
      ]
    }
  }
]
"#;
    assert_eq!(explained(text), wanted);
}

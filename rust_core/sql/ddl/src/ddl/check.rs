//! CHECK constraints: their stored form, and binding them for a write.
//!
//! A condition is stored as PostgreSQL prints it, so its meaning does not depend on settings or on
//! later name resolution. Defining a constraint verifies that this text can be parsed again.

use pg_query::protobuf::node::Node;
use pg_query::protobuf::{self, ConstrType};
use phantom_base::sync::Arc;
use phantom_base::{Error, Result, sqlstate};
use phantom_binder::bind::expr::location_of;
use phantom_binder::bind::routines::index_domains::check_retyped_indexes;
use phantom_binder::bind::stored::checks;
use phantom_binder::bind::stored::constants::{keyword, with_keywords};
use phantom_binder::bind::stored::type_usage::storing;
use phantom_binder::bind::{BindContext, Binder, node_of};
use phantom_catalog::{Check, Table, Term};
use phantom_ir::bound::{Expr, ExprKind, shown};
use phantom_parser::words;
use phantom_statement::schema::{Action, Step, object_name};
use phantom_types::quoted;

/// Binds new CHECK constraints of a table whose columns are all known. They have no OIDs yet.
///
/// # Errors
/// `42710` for a duplicate name, `0A000` for a condition that depends on more than the row.
pub(super) fn new_checks(
    binder: &mut Binder<'_>,
    table: &Table,
    constraints: &[protobuf::Constraint],
) -> Result<Vec<Check>> {
    let mut checks: Vec<Check> = Vec::with_capacity(constraints.len());
    for constraint in constraints {
        let node = node_of(constraint.raw_expr.as_deref()).expect("CHECK has a condition");
        let (condition, shown) = stored_condition(binder, table, node)?;
        let (name, is_not_valid) = (constraint.conname.clone(), constraint.skip_validation);
        let mut check = Check {
            comment: None,
            oid: 0,
            name,
            condition,
            shown,
            is_not_valid,
            is_no_inherit: constraint.is_no_inherit,
        };

        // Generate a name as PostgreSQL does: the table, the column if there is only one, and a
        // number if needed.
        let is_taken = |name: &str| checks.iter().any(|other| other.name == name);
        if check.name.is_empty() {
            let names = check.columns();
            let column = match names.as_slice() {
                [only] => table.column(*only).map_or("", |column| &column.name),
                _ => "",
            };
            let is_taken_in_schema = |name: &str| {
                let mut others =
                    binder.context.catalog.tables_with(Term::name(&table.schema, name));
                others.any(|other| other.oid != table.oid && other.has_constraint(name))
            };
            let names = (0..).map(|n| match n {
                0 => object_name(&table.name, column, "check"),
                n => object_name(&table.name, column, &format!("check{n}")),
            });
            let mut free = names.filter(|name| {
                !is_taken(name) && !table.has_constraint(name) && !is_taken_in_schema(name)
            });
            check.name = free.next().expect("some numbered name is unused");
        } else if is_taken(&check.name) {
            let message = format!("check constraint \"{}\" already exists", check.name);
            return Err(Error::new(sqlstate::DUPLICATE_OBJECT, message));
        }

        checks.push(check);
    }
    Ok(checks)
}

/// The two stored forms of a condition over a table's columns: `Check::condition` and `Check::shown`.
pub(super) fn stored_condition(
    binder: &mut Binder<'_>,
    table: &Table,
    node: &Node,
) -> Result<(String, String)> {
    let table = Arc::new(table.clone());

    // A dump may define a domain, whose table has no name, before the objects that the bodies of its routines use.
    let checks_bodies =
        !table.name.is_empty() || binder.context.settings.show("check_function_bodies")? == "on";

    // The condition must not depend on the session or on parameters.
    let outer_asks_session = std::mem::take(&mut binder.dependencies.asks_session);
    if checks_bodies {
        checks::check_condition(binder, &table, node)?;
    } else {
        binder.for_printing(|binder| checks::check_condition(binder, &table, node))?;
    }
    if std::mem::replace(&mut binder.dependencies.asks_session, outer_asks_session) {
        let what = "the session's role or schema in a CHECK constraint";
        return Err(binder.unsupported(location_of(node), what));
    }
    if binder.has_parameters() {
        return Err(binder.unsupported(location_of(node), "a parameter in a CHECK constraint"));
    }

    // Print it with column numbers, which survive a rename.
    let bound = storing(binder, |binder| {
        with_keywords(binder, |binder| checks::check_condition(binder, &table, node))
    })?;
    let names = |expr: &Expr| match expr.kind {
        ExprKind::Column { attnum, .. } => format!("${attnum}"),
        _ => keyword(expr),
    };
    let check = Check {
        comment: None,
        is_no_inherit: false,
        oid: 0,
        name: String::new(),
        condition: shown(&bound, false, &names),
        shown: shown(&bound, true, &names),
        is_not_valid: false,
    };

    // Bind the stored text again, since later writes will evaluate that.
    let bind = |binder: &mut Binder<'_>| checks::bound_check(binder, &table, &check);
    if (if checks_bodies { bind(binder) } else { binder.for_printing(bind) }).is_err() {
        return Err(
            binder.unsupported(location_of(node), "storing this condition in a CHECK constraint")
        );
    }
    Ok((check.condition, check.shown))
}

/// A CHECK constraint that ALTER TABLE adds.
///
/// # Errors
/// `0A000` for constraints of other kinds.
pub(super) fn added_constraint(
    context: &BindContext<'_>,
    constraint: &protobuf::Constraint,
) -> Result<protobuf::Constraint> {
    let kind = constraint.contype();
    if kind == ConstrType::ConstrCheck {
        return Ok(constraint.clone());
    }
    let absent = words::constraint(kind);
    Err(context.unsupported(constraint.location, format!("ALTER TABLE .. ADD {absent}")))
}

/// The steps that look for rows violating the CHECK constraints of an altered table: those that are new,
/// validated, or read a column whose type changes. `former` has the old types.
///
/// # Errors
/// For a condition or an index that does not fit the new types.
pub(super) fn validating(
    binder: &mut Binder<'_>,
    (former, table): (&Table, &Arc<Table>),
    actions: &[Action],
) -> Result<Vec<Step>> {
    let (mut retyped, mut validated) = (Vec::new(), Vec::new());
    for action in actions {
        match action {
            Action::SetType(new) => {
                // Polymorphic routines tell a domain from its base type, even if the values stay.
                let keeps_domain =
                    |at| former.column(at).is_some_and(|column| column.domain == new.domain);
                let attnum = table.attnum(&new.column);
                retyped.extend(attnum.filter(|at| !(new.keeps_rows && keeps_domain(*at))));
            }
            Action::ValidateConstraint(name) => validated.push(name),
            _ => {}
        }
    }

    check_retyped_indexes(binder, table, &retyped)?;

    let mut steps = Vec::new();
    for check in &table.checks {
        let is_affected = check.columns().iter().any(|column| retyped.contains(column));
        if is_affected {
            checks::bound_check(binder, table, check)?;
        }

        // A constraint without an OID is new.
        let is_due = if check.is_not_valid {
            validated.contains(&&check.name)
        } else {
            is_affected || check.oid == 0
        };
        steps.extend(is_due.then(|| probe(table, check)));
    }
    Ok(steps)
}

/// The step that looks for a row violating a new constraint.
fn probe(table: &Table, check: &Check) -> Step {
    let (schema, name) = (quoted(&table.schema), quoted(&table.name));
    let condition = check.text(table, false);
    let message = format!(
        "check constraint \"{}\" of relation \"{}\" is violated by some row",
        check.name, table.name
    );
    let refusal = Error::new(sqlstate::CHECK_VIOLATION, message)
        .with_table(&table.schema, &table.name)
        .with_constraint(&check.name);
    let text = format!("SELECT 1 FROM {schema}.{name} WHERE NOT ({condition}) LIMIT 1");
    Step { refusal: Some(refusal), ..Step::of(text) }
}

#[cfg(test)]
mod tests {
    use crate::tests::{bind_with, refused};
    use phantom_statement::Body;
    use phantom_statement::schema::SchemaChange;

    #[test]
    fn a_condition_is_kept_by_numbers_of_columns() {
        let bound = bind_with("create table t (a int4 check (b > a), b int4)", &[]).unwrap();
        let Body::Schema(SchemaChange::CreateTable(table)) = bound.body else { panic!("a table") };
        let [check] = table.checks.as_slice() else { panic!("one") };
        assert_eq!((&*check.name, &*check.condition), ("t_check", "($2 > $1)"));
        assert_eq!((&*check.shown, check.columns()), ("$2 > $1", vec![2, 1]));
    }

    /// Each stored condition must parse again, or its definition would have been refused.
    #[test]
    fn conditions_of_all_forms_can_be_kept() {
        let wrong: Vec<String> = [
            "i + 1 > 2 * (i - 3) / 4; i - (i - 1) = 1; -i < 5; i % 2 = 0",
            "n between 1 and 100.5; i not between -5 and -1",
            "t in ('a', 'b') or v in ('a', 'b') or i not in (1, 2, 3) or i in (1, 2.5)",
            "t like 'a%'; t not ilike '%b'; t ~ '^a'; t !~* 'B$'",
            "not b; b is not true or b is unknown; i is distinct from 5",
            "case when i > 0 then n > 0 else true end; case i when 1 then b end",
            "coalesce(i, 0) >= 0; greatest(i, 3) > 2; nullif(i, 1) > 0",
            "d <= '2020-01-01'::date + 5; w < '1 day 02:00'; d > '2020-01-01'",
            "upper(t) = t; lower(v) = v; \"left\"(t, 1) = 'a'; length(btrim(t)) > 0",
            "c = 'abc'; t::varchar(5) = 'abc'; v::char(2) = c; i::text <> 'x'",
            "a[1] > 0; 3 = any (a); a[1:2] <> '{}'; i = any (array[1, 2])",
            "t::int > 1; n::int < 5; 1e10 > i; n::numeric(5,2) > 0",
            "t collate \"C\" > 'a'",
            "z > now(); d <= current_date; extract(year from d) > 2000",
            "z at time zone 'UTC' > '2020-01-01'; z > '2020-01-01 12:00+02'",
            "t || 'x' || v <> 'it''s \\'; t || i <> ''",
            "array_length(a, 1) < 5; a || 5 <> array[1]",
            "(i > 0) = (n > 0); (i > 0) is true; i is not null",
            "t <> all ('{a,b}'); not (t = any ('{a,b}'))",
        ]
        .into_iter()
        .flat_map(|text| text.split("; "))
        .filter_map(|condition| {
            let columns = "i int4, n numeric(10,2), t text, v varchar(20), c char(3), b bool, \
                           d date, z timestamptz, a int4[], w interval";
            let text = format!("create table t ({columns}, check ({condition}))");
            bind_with(&text, &[]).err().map(|error| format!("{condition}: {error}"))
        })
        .collect();
        assert_eq!(wrong, Vec::<String>::new());
    }

    #[test]
    fn session_dependent_check_constraints_are_refused() {
        let what = "the session's role or schema in a CHECK constraint is not supported";
        for condition in ["a <> current_user", "a = current_schema()"] {
            let (_, _, message) = refused(&format!("create table t (a text check ({condition}))"));
            assert_eq!(message, what);
        }
    }
}

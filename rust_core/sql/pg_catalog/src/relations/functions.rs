//! `pg_proc` and `pg_operator`: the functions, aggregates and operators that the binder knows.

use phantom_base::Result;
use phantom_catalog::system::rows::{Cell, Rows};
use phantom_catalog::{CatalogSnapshot, built_in_routines};
use phantom_functions::aggregates::AGGREGATES;
use phantom_functions::catalog::{OPERATORS, operators_named, signature, signatures};
use phantom_statement::schema::Extension;
use phantom_types::postgres::{ESTIMATORS, SOURCES};
use phantom_types::signature::{FIRST_PHANTOM_OID, FunctionKind, Signature, Volatility};
use phantom_types::{SCHEMAS, SUPPORT_FUNCTIONS, TypeId};

use super::selection::Selection;

/// The OID of the language `sql`.
const SQL: u32 = 14;

fn types(of: &[TypeId]) -> Cell<'static> {
    Cell::Numbers(of.iter().map(|ty| ty.shown_oid().into()).collect())
}

fn letter(volatility: Volatility) -> Cell<'static> {
    Cell::Text(match volatility {
        Volatility::Immutable => "i",
        Volatility::Stable => "s",
        Volatility::Volatile => "v",
    })
}

pub fn pg_proc(catalog: &Selection<'_>, rows: &mut Rows) -> Result<()> {
    // Our own functions implement syntax for which PostgreSQL has none, so they are omitted.
    let functions =
        signatures().filter(|row| row.is_of_postgres()).chain(built_in_routines::signatures());
    let aggregates = AGGREGATES
        .iter()
        .filter(|row| !row.properties.is_yielding && !Extension::is_missing(catalog, row.ret));
    for row in functions.chain(aggregates.map(|row| &row.signature)) {
        add_built_in(row, rows)?;
    }

    // Drivers recognise kinds of types by the names of these.
    for row in SUPPORT_FUNCTIONS.iter().filter(|row| signature(row.oid).is_none()) {
        if !row.args.iter().chain([&row.ret]).any(|ty| Extension::is_missing(catalog, *ty)) {
            add_built_in(row, rows)?;
        }
    }
    // Tools join `pg_language` to its handlers, which return `language_handler`.
    let handler = "plpgsql_call_handler";
    rows.add(&[
        ("oid", super::routines::CALL_HANDLER.into()),
        ("proname", handler.into()),
        ("pronargs", 0.into()),
        ("prorettype", 2280.into()),
        ("proargtypes", Cell::Numbers(Vec::new())),
        ("prosrc", handler.into()),
    ])?;
    catalog
        .all_routines()
        .try_for_each(|routine| super::routines::add_routine(catalog, routine, rows))
}

fn add_built_in(row: &Signature, rows: &mut Rows) -> Result<()> {
    let aggregate_error = row.kind == FunctionKind::Aggregate;
    let defaults: Vec<&str> =
        row.parameters.iter().filter_map(|parameter| parameter.default).collect();
    let listed_defaults = defaults.join(", ");
    let source = SOURCES.get(&row.oid).copied().unwrap_or(row.name);
    let mut values = vec![
        ("oid", row.oid.into()),
        ("proname", row.name.into()),
        ("prokind", if aggregate_error { "a" } else { "f" }.into()),
        ("provariadic", row.variadic().map_or(0, |ty| ty.element().unwrap_or(ty).0).into()),
        ("proisstrict", row.strict.into()),
        ("provolatile", letter(row.volatility)),
        ("pronargs", row.args.len().into()),
        ("pronargdefaults", defaults.len().into()),
        ("prorettype", row.ret.into()),
        ("proargtypes", types(row.args)),
        ("prosrc", if aggregate_error { "aggregate_dummy" } else { source }.into()),
    ];
    values.extend(source.is_empty().then(|| ("prolang", SQL.into())));
    let schema = SCHEMAS.iter().find(|(_, name)| *name == row.schema());
    values.extend(schema.map(|(oid, _)| ("pronamespace", (*oid).into())));
    if row.kind == FunctionKind::Set {
        values.extend([("prorows", 1000.into()), ("proretset", true.into())]);
    }

    // The other columns are NULL if all parameters are plain, unnamed inputs.
    let outputs = row.columns.iter().filter(|(name, _)| !name.is_empty());
    let modes =
        row.parameters.iter().map(|parameter| if parameter.is_variadic { "v" } else { "i" });
    let modes: Vec<&str> = modes.chain(outputs.clone().map(|_| "o")).collect();
    if modes.iter().any(|mode| *mode != "i") {
        let all: Vec<TypeId> =
            row.args.iter().copied().chain(outputs.clone().map(|(_, ty)| *ty)).collect();
        values.extend([("proallargtypes", types(&all)), ("proargmodes", Cell::Texts(modes))]);
    }
    let names = row.parameters.iter().map(|parameter| parameter.name.unwrap_or_default());
    let names: Vec<&str> = names.chain(outputs.map(|(name, _)| *name)).collect();
    if names.iter().any(|name| !name.is_empty()) {
        values.push(("proargnames", Cell::Texts(names)));
    }
    if !defaults.is_empty() {
        values.push(("proargdefaults", listed_defaults.as_str().into()));
    }
    rows.add(&values)
}

pub fn pg_operator(_: &CatalogSnapshot, rows: &mut Rows) -> Result<()> {
    for row in OPERATORS.iter().filter(|row| row.oid < FIRST_PHANTOM_OID) {
        let joins = row.name == "=" && row.commutator != 0;
        let [of_restriction, of_join] = ESTIMATORS.get(&row.oid).copied().unwrap_or_default();
        rows.add(&[
            ("oid", row.oid.into()),
            ("oprname", row.name.into()),
            ("oprkind", if row.left.is_some() { "b" } else { "l" }.into()),
            ("oprcanmerge", (joins && super::types::family_of(row).is_some()).into()),
            ("oprcanhash", joins.into()),
            ("oprleft", row.left.map_or(0, |ty| ty.0).into()),
            ("oprright", row.right.into()),
            ("oprresult", row.ret.into()),
            ("oprcom", row.commutator.into()),
            ("oprnegate", row.negator.into()),
            ("oprcode", row.procedure.into()),
            ("oprrest", of_restriction.into()),
            ("oprjoin", of_join.into()),
        ])?;
    }
    Ok(())
}

/// Built-in aggregates have no support functions. Without a final function, the state has the result's type.
pub fn pg_aggregate(catalog: &Selection<'_>, rows: &mut Rows) -> Result<()> {
    for row in AGGREGATES.iter().filter(|row| !Extension::is_missing(catalog, row.ret)) {
        let order = match row.name {
            "min" | "bool_and" | "every" => "<",
            "max" | "bool_or" => ">",
            _ => "",
        };
        let operator = operators_named(order)
            .find(|operator| operator.left == Some(row.ret) && operator.right == row.ret);
        let operator = operator.map(|operator| operator.oid).filter(|oid| *oid < FIRST_PHANTOM_OID);
        rows.add(&[
            ("aggfnoid", row.signature.oid.into()),
            ("aggsortop", operator.unwrap_or(0).into()),
            ("aggtranstype", row.ret.into()),
        ])?;
    }
    for routine in catalog.all_routines() {
        let Some(clauses) = &routine.aggregate else { continue };
        rows.add(&[
            ("aggfnoid", routine.oid.into()),
            ("aggtransfn", clauses.transition.into()),
            ("aggfinalfn", clauses.finish.into()),
            ("aggfinalextra", clauses.has_extra_arguments.into()),
            ("aggtranstype", phantom_types::TypeId(clauses.state_type).into()),
            ("agginitval", clauses.initial.as_ref().into()),
        ])?;
    }
    Ok(())
}

/// The OID of a support function.
pub(super) fn oid_of(name: &str) -> u32 {
    SUPPORT_FUNCTIONS
        .iter()
        .find(|function| function.name == name)
        .expect("the function is listed")
        .oid
}

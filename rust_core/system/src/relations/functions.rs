//! `pg_proc` and `pg_operator`: the functions, aggregates and operators that the binder knows.

use phantom_agg::AGGREGATES;
use phantom_base::Result;
use phantom_query::catalog::CatalogSnapshot;
use phantom_query::catalog::system::rows::{Cell, Rows};
use phantom_types::catalog::{
    FIRST_OF_OURS, OPERATORS, PROCEDURES, SET_PROCEDURES, SetProcedure, Volatility, is_of_extension,
};
use phantom_types::{SCHEMAS, TypeId, support_routines};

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

pub fn pg_proc(catalog: &CatalogSnapshot, rows: &mut Rows) -> Result<()> {
    // Our own procedures implement syntax for which PostgreSQL has no functions, so they are
    // omitted.
    for row in PROCEDURES.iter().filter(|row| row.oid < FIRST_OF_OURS) {
        rows.add(&[
            ("oid", row.oid.into()),
            ("proname", row.name.into()),
            ("provariadic", row.variadic.map_or(0, |ty| ty.0).into()),
            ("proisstrict", row.strict.into()),
            ("provolatile", letter(row.volatility)),
            ("pronargs", row.args.len().into()),
            ("prorettype", row.ret.into()),
            ("proargtypes", types(row.args)),
            ("prosrc", row.name.into()),
        ])?;
    }
    // Drivers recognise kinds of types by the names of these.
    for row in support_routines() {
        rows.add(&[
            ("oid", row.oid.into()),
            ("proname", row.name.into()),
            ("pronargs", row.arguments.len().into()),
            ("prorettype", row.result.into()),
            ("proargtypes", Cell::Numbers(row.arguments.into_iter().map(i64::from).collect())),
            ("prosrc", row.name.into()),
        ])?;
    }
    for row in AGGREGATES
        .iter()
        .filter(|row| !phantom_sql::schema::Extension::is_missing(catalog, row.ret))
    {
        rows.add(&[
            ("oid", row.oid.into()),
            ("proname", row.name.into()),
            ("prokind", "a".into()),
            ("pronargs", row.args.len().into()),
            ("prorettype", row.ret.into()),
            ("proargtypes", types(row.args)),
            ("prosrc", "aggregate_dummy".into()),
        ])?;
    }
    SET_PROCEDURES
        .iter()
        .filter(|row| !is_of_extension(row.oid))
        .try_for_each(|row| returning_rows(row, rows))?;
    catalog.all_routines().try_for_each(|it| super::routines::add_routine(catalog, it, rows))
}

fn returning_rows(row: &SetProcedure, rows: &mut Rows) -> Result<()> {
    let mut values = vec![
        ("oid", row.oid.into()),
        ("proname", row.name.into()),
        ("prorows", 1000.into()),
        ("proisstrict", row.strict.into()),
        ("proretset", true.into()),
        ("provolatile", letter(row.volatility)),
        ("pronargs", row.args.len().into()),
        ("proargtypes", types(row.args)),
        ("prosrc", row.name.into()),
    ];
    let schema = SCHEMAS.iter().find(|(_, name)| *name == row.schema());
    values.extend(schema.map(|(oid, _)| ("pronamespace", (*oid).into())));
    values.push(match row.columns {
        [(_, ty)] => ("prorettype", (*ty).into()),
        _ => ("prorettype", TypeId::RECORD.into()),
    });
    if row.columns.iter().any(|(name, _)| !name.is_empty()) {
        let columns = row.columns.iter();
        let all: Vec<TypeId> = row.args.iter().copied().chain(columns.map(|it| it.1)).collect();
        let modes = row.args.iter().map(|_| "i").chain(row.columns.iter().map(|_| "o"));
        let names = row.args.iter().map(|_| "").chain(row.columns.iter().map(|it| it.0));
        values.push(("proallargtypes", types(&all)));
        values.push(("proargmodes", Cell::Texts(modes.collect())));
        values.push(("proargnames", Cell::Texts(names.collect())));
    }
    rows.add(&values)
}

pub fn pg_operator(_: &CatalogSnapshot, rows: &mut Rows) -> Result<()> {
    for row in OPERATORS.iter().filter(|row| row.oid < FIRST_OF_OURS) {
        let joins = row.name == "=";
        rows.add(&[
            ("oid", row.oid.into()),
            ("oprname", row.name.into()),
            ("oprkind", if row.left.is_some() { "b" } else { "l" }.into()),
            ("oprcanmerge", joins.into()),
            ("oprcanhash", joins.into()),
            ("oprleft", row.left.map_or(0, |ty| ty.0).into()),
            ("oprright", row.right.into()),
            ("oprresult", row.ret.into()),
            ("oprcom", row.commutator.into()),
            ("oprnegate", row.negator.into()),
            ("oprcode", row.procedure.into()),
        ])?;
    }
    Ok(())
}

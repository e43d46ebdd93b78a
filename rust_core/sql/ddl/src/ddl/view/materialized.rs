//! CREATE and REFRESH MATERIALIZED VIEW. A step fills the view, as its owner.

use pg_query::protobuf;
use phantom_base::{Error, Result, sqlstate};
use phantom_binder::bind::Binder;
use phantom_binder::bind::view::REFRESHED;
use phantom_catalog::Table;
use phantom_statement::Body;
use phantom_statement::schema::{Action, AlterTable, SchemaChange, Step};
use phantom_types::quoted;

use crate::ddl::inherit::name_of;
use crate::ddl::{trigger, view};

fn fill_step(view: &str, owner: &str) -> Step {
    let text = format!("INSERT INTO {view} SELECT * FROM {view} AS \"{REFRESHED}\"");
    Step { owner: Some(owner.to_owned()), ..Step::of(text) }
}

/// The step that writes only the differences. It returns a row, and so fails, if the query has duplicates.
fn concurrent_refresh_step(table: &Table, owner: &str) -> Result<Step> {
    let view = name_of(table);
    let index = table.indexes.iter().find(|index| index.is_referenceable()).ok_or_else(|| {
        Error::new(sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE, format!("cannot refresh materialized view \"{view}\" concurrently"))
            .with_hint("Create a unique index with no WHERE clause on one or more columns of the materialized view.")
    })?;
    // Binary images also compare types without equality, and tell 1.0 from 1.00.
    let image = |alias: &str| {
        let columns: Vec<_> = table
            .columns
            .iter()
            .map(|column| format!("{alias}.{}", quoted(&column.name)))
            .collect();
        let parts: Vec<_> = columns
            .chunks(100)
            .map(|chunk| format!("pg_catalog.\"packed row\"({})", chunk.join(", ")))
            .collect();
        parts.join(" || ")
    };
    let keys: Vec<_> = index
        .columns()
        .filter_map(|attnum| table.column(attnum))
        .map(|column| quoted(&column.name))
        .collect();
    let (old, new) = (keys.join(", o."), keys.join(", n."));
    let same = format!("(o.{old}) = (n.{new}) AND {} = {}", image("o"), image("n"));
    let text = format!(
        "WITH n AS (SELECT * FROM {view} AS \"{REFRESHED}\"), \
         twice AS (SELECT 1 FROM n WHERE (n.{new}) IS NOT NULL GROUP BY {} HAVING count(*) > 1), \
         added AS (INSERT INTO {view} SELECT * FROM n \
           WHERE NOT EXISTS (SELECT FROM twice) AND NOT EXISTS (SELECT FROM {view} o WHERE {same})), \
         gone AS (DELETE FROM {view} o WHERE NOT EXISTS (SELECT FROM n WHERE {same})) \
         SELECT 1 FROM twice LIMIT 1",
        image("n")
    );
    let message = format!(
        "new data for materialized view \"{}\" contains duplicate rows without any null columns",
        table.name
    );
    let refusal = Some(Error::new(sqlstate::CARDINALITY_VIOLATION, message));
    Ok(Step { owner: Some(owner.to_owned()), refusal, ..Step::of(text) })
}

pub(crate) fn create_materialized(
    binder: &mut Binder<'_>,
    create: &protobuf::CreateTableAsStmt,
) -> Result<Body> {
    let into = create.into.as_ref().expect("the grammar names the view");
    if !(into.table_space_name.is_empty() && into.access_method.is_empty()) {
        return Err(Error::unsupported("a TABLESPACE or an access method of a materialized view"));
    }
    let (view, aliases, query) = (into.rel.clone(), into.col_names.clone(), create.query.clone());
    let mut new =
        view::new_view(binder, &protobuf::ViewStmt { view, aliases, query, ..Default::default() })?;
    if new.becomes_temporary {
        return Err(Error::new(
            sqlstate::FEATURE_NOT_SUPPORTED,
            "materialized views must not use temporary tables or views",
        ));
    }
    let (schema, name) = &new.name;
    let fills = !into.skip_data && binder.context.catalog.holder(schema, name).is_none();
    let step = fills
        .then(|| fill_step(&format!("{}.{}", quoted(schema), quoted(name)), binder.context.role));
    (new.filling, new.if_not_exists) = (Some(step.into_iter().collect()), create.if_not_exists);
    new.hints = crate::ddl::hints::of_new_table(&into.options)?;
    Ok(Body::Schema(SchemaChange::CreateView(Box::new(new))))
}

pub(crate) fn refresh(
    binder: &mut Binder<'_>,
    refresh: &protobuf::RefreshMatViewStmt,
) -> Result<Body> {
    let table = trigger::target_relation(binder.resolver(), refresh.relation.as_ref())?;
    let owner =
        binder.context.catalog.role_by_oid(table.access.owner).map_or("", |role| &role.name);
    let refused = |message: &str| Err(Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message));

    // CONCURRENTLY updates the existing rows, and a plain refresh replaces them.
    let steps = match (table.is_populated, refresh.concurrent, refresh.skip_data) {
        (None, ..) => {
            return refused(&format!("\"{}\" is not a materialized view", table.name));
        }
        (Some(false), true, _) => {
            return refused(
                "CONCURRENTLY cannot be used when the materialized view is not populated",
            );
        }
        (_, true, true) => {
            return Err(Error::new(
                sqlstate::SYNTAX_ERROR,
                "CONCURRENTLY and WITH NO DATA options cannot be used together",
            ));
        }
        (_, true, false) => vec![concurrent_refresh_step(&table, owner)?],
        (_, false, true) => Vec::new(),
        (_, false, false) => {
            vec![Step { emptied: Some(table.oid), ..fill_step(&name_of(&table), owner) }]
        }
    };

    binder.dependencies.is_single_use = true;
    let action =
        Action::Refresh { is_populated: !refresh.skip_data, keeps_rows: refresh.concurrent };
    let names = vec![(table.schema.clone(), table.name.clone())];
    Ok(Body::Schema(SchemaChange::AlterTable(AlterTable {
        steps,
        ..AlterTable::only(names, Some(table), action)
    })))
}

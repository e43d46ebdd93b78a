//! Materializes a SQL view that a plan scans like a table.
//!
//! The binder expands a system view only within another one. The OIDs and names to which a user's query
//! restricts the scan are added to the view's query.

use phantom_base::Result;
use phantom_base::sync::Arc;
use phantom_catalog::system::Relation;
use phantom_catalog::{CatalogSnapshot, Table};
use phantom_executor::{Fragment, FragmentInput, NoStorage, Step, StepBudget};
use phantom_types::{CatalogKey, ColumnFilter, Datum, EncodedRows, RowRequest, TypeId, quoted};

use super::routines::literal;

/// A filter with more values than this is not written into the view's query.
const KEYS_MAX: usize = 1_000;

fn condition(view: &Table, filter: &ColumnFilter) -> Option<String> {
    let column = view.columns.get(filter.column)?;
    if filter.keys.len() > KEYS_MAX || !matches!(column.ty, TypeId::NAME | TypeId::OID) {
        return None;
    }
    let values = filter.keys.iter().map(|key| match key {
        CatalogKey::Oid(oid) => format!("'{oid}'"),
        CatalogKey::Name(name) => literal(name),
    });
    Some(format!(" AND {} IN ({})", quoted(&column.name), values.collect::<Vec<_>>().join(", ")))
}

/// Runs the view's query for the reader.
pub(super) fn rows(
    catalog: &CatalogSnapshot,
    view: &Relation,
    request: RowRequest<'_>,
) -> Result<EncodedRows> {
    if request.filters.iter().any(|filter| filter.keys.is_empty()) {
        return Ok(EncodedRows::default());
    }
    let mut text = format!("SELECT * FROM {}.{} WHERE true", view.table.schema, view.table.name);
    text.extend(request.filters.iter().filter_map(|filter| condition(&view.table, filter)));
    let planned = phantom_binder::bind::system_query(catalog, text)?;

    let mut fragment = Fragment::new(FragmentInput {
        query: Arc::clone(&planned.query),
        tables: planned.tables.clone(),
        parameters: Arc::default(),
        eval: request.eval.clone(),
        hidden_keys: Vec::new(),
        memory: request.memory.clone(),
        defers: false,
        clock: None,
        known: Vec::new(),
    })?;
    let mut rows = Vec::new();
    loop {
        let batch = match fragment.step(&NoStorage, StepBudget::WORKER)? {
            Step::Batch(batch) => batch,
            Step::Yield => continue,
            Step::Paused(_) => unreachable!("a system view calls no routine"),
            Step::Done(_) => return Ok(rows.into()),
        };
        for row in 0..batch.rows() {
            let values: Vec<Datum> =
                batch.columns().iter().map(|column| column.datum(row)).collect();
            let mut encoded = Vec::new();
            view.layout.encode(&values, &mut encoded)?;
            rows.push(encoded);
        }
    }
}

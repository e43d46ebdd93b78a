//! `pg_stats`: the column statistics collected by ANALYZE.

use phantom_base::Result;
use phantom_base::sync::Arc;
use phantom_catalog::system::rows::{Cell, Rows};
use phantom_catalog::{CatalogSnapshot, KeyedValue};
use phantom_types::{Datum, Right, SessionFormat, format};

use super::selection::Selection;

pub fn pg_stats(catalog: &Selection<'_>, rows: &mut Rows) -> Result<()> {
    let names = super::catalog_view(Arc::new(CatalogSnapshot::clone(catalog)));
    let format = SessionFormat::new(names);

    // Statistics hold values of a table, so only a role that may read all of its rows sees them.
    let reader = rows.role();
    for table in catalog
        .tables()
        .filter(|table| reader.is_none_or(|role| !catalog.is_restricted(table, role)))
    {
        let may_read = |attnum| {
            reader.is_none_or(|role| catalog.has_column_right(role, table, attnum, Right::Select))
        };
        let Some(statistics) = catalog.statistics(table) else { continue };
        for (attnum, column) in (1..).zip(&table.columns) {
            let Some(of) = statistics.column(table, attnum).filter(|_| may_read(attnum)) else {
                continue;
            };
            let (common, parts): (Vec<&KeyedValue>, Vec<f32>) =
                of.common.iter().map(|(value, part)| (value, *part)).unzip();
            let common = list(common.iter().map(|entry| &entry.value), &format);
            let bounds = list(of.bounds.iter().map(|bound| &bound.value), &format);
            rows.add(&[
                ("schemaname", (&table.schema).into()),
                ("tablename", (&table.name).into()),
                ("attname", (&column.name).into()),
                ("inherited", table.partitioning.is_some().into()),
                ("null_frac", of.nulls.into()),
                ("avg_width", of.width.into()),
                ("n_distinct", of.distinct.into()),
                ("most_common_vals", common.as_deref().into()),
                (
                    "most_common_freqs",
                    if parts.is_empty() { Cell::Null } else { Cell::Reals(parts) },
                ),
                ("histogram_bounds", bounds.as_deref().into()),
                ("correlation", of.correlation.into()),
            ])?;
        }
    }
    Ok(())
}

/// The values as the text of an array, which may itself hold arrays; `None` if there are no values.
pub(super) fn list<'a>(
    values: impl Iterator<Item = &'a Datum>,
    format: &SessionFormat,
) -> Option<String> {
    let shown = values.map(|value| {
        let mut text = String::new();
        format::write_text(value, format, &mut text);
        let is_special =
            |c: char| matches!(c, '{' | '}' | ',' | '"' | '\\') || c.is_ascii_whitespace();
        if !text.is_empty() && !text.contains(is_special) && !text.eq_ignore_ascii_case("null") {
            return text;
        }
        format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""))
    });
    let shown: Vec<String> = shown.collect();
    (!shown.is_empty()).then(|| format!("{{{}}}", shown.join(",")))
}

//! Hints as the catalogs show them.

use phantom_catalog::system::rows::{Cell, texts};
use phantom_catalog::{Hint, Table};
use phantom_types::quoted;

/// The parameters of a table, a column or an index, each as `name=value`.
pub(super) fn parameters(table: &Table, of: u32, column: u16) -> impl Iterator<Item = String> {
    table.parameters(of, column).map(|hint| format!("{}={}", hint.name, hint.value))
}

/// The `WITH (..)` of an index's definition, if it has parameters.
pub(super) fn with_clause(table: &Table, index: u32) -> String {
    let shown = |Hint { name, value, .. }: &Hint| {
        if quoted(value) == *value {
            format!("{name}={value}")
        } else {
            format!("{name}='{value}'")
        }
    };
    let shown: Vec<String> = table.parameters(index, 0).map(shown).collect();
    if shown.is_empty() { String::new() } else { format!(" WITH ({})", shown.join(", ")) }
}

/// The values of `pg_attribute` that a column's hints set. `options` are its parameters.
pub(super) fn of_column<'t>(
    table: &'t Table,
    attnum: u16,
    options: &'t [String],
) -> impl Iterator<Item = (&'static str, Cell<'t>)> {
    let hint = |name| table.hint((Hint::TABLE, attnum), name);
    let target = hint(Hint::STATISTICS).and_then(|target| target.parse::<i32>().ok());
    let values = [
        target.map(|target| ("attstattarget", target.into())),
        hint(Hint::STORAGE).map(|letter| ("attstorage", letter.into())),
        hint(Hint::COMPRESSION).map(|letter| ("attcompression", letter.into())),
        (!options.is_empty()).then(|| ("attoptions", texts(options))),
    ];
    values.into_iter().flatten()
}

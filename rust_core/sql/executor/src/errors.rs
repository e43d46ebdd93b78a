//! Errors about conflicting rows, and the formatting of rows in their details.

use phantom_base::{Error, SqlState, sqlstate};
use phantom_catalog::Table;
use phantom_types::{Datum, SessionFormat};

const TRIGGERED_DATA_CHANGE_VIOLATION: SqlState = SqlState(*b"27000");

/// The error for changing a row that was modified after the transaction's snapshot.
pub fn concurrent_update() -> Error {
    let message = "could not serialize access due to concurrent update";
    Error::new(sqlstate::SERIALIZATION_FAILURE, message).with_hint("Nothing was done; try again.")
}

/// The error for a duplicate primary key.
pub fn duplicate_key(table: &Table, row: &[Datum], format: &SessionFormat) -> Error {
    let key = shown_values(table, &table.primary_key, row, format);
    duplicate_value(table, &table.primary_key_name, &key)
}

/// The error for violating a unique constraint.
pub(crate) fn duplicate_value(table: &Table, constraint: &str, key: &str) -> Error {
    let message = format!("duplicate key value violates unique constraint \"{constraint}\"");
    Error::new(sqlstate::UNIQUE_VIOLATION, message)
        .with_detail(format!("Key {key} already exists."))
        .with_table(&table.schema, &table.name)
        .with_constraint(constraint)
        .with_routine("_bt_check_unique")
}

/// Columns and their values, as a session sees them: `(a, b)=(1, 2)`.
pub(crate) fn shown_values(
    table: &Table,
    columns: &[u16],
    row: &[Datum],
    format: &SessionFormat,
) -> String {
    let names: Vec<&str> = columns
        .iter()
        .filter_map(|attnum| table.column(*attnum).map(|column| column.name.as_str()))
        .collect();
    let values = columns.iter().filter_map(|attnum| row.get(usize::from(*attnum) - 1));
    let values: Vec<String> = values.map(|value| shown_value(value, format)).collect();
    format!("({})=({})", names.join(", "), values.join(", "))
}

/// The error for a row that DO UPDATE would affect twice in one statement.
pub(crate) fn changed_twice() -> Error {
    let message = "ON CONFLICT DO UPDATE command cannot affect row a second time";
    Error::new(sqlstate::CARDINALITY_VIOLATION, message).with_hint(
        "Ensure that no rows proposed for insertion within the same command have duplicate constrained values.",
    )
}

pub(crate) fn shown_row(table: &Table, row: &[Datum], format: &SessionFormat) -> String {
    /// PostgreSQL truncates longer values.
    const SHOWN_BYTES_MAX: usize = 64;
    let show = |value: &Datum| {
        let text = shown_value(value, format);
        if text.len() <= SHOWN_BYTES_MAX {
            return text;
        }
        let mut end = SHOWN_BYTES_MAX;
        while !text.is_char_boundary(end) {
            end -= 1;
        }
        format!("{}...", text.get(..end).unwrap_or_default())
    };
    let live_columns = table.columns.iter().zip(row).filter(|(column, _)| !column.is_dropped);
    live_columns.map(|(_, value)| show(value)).collect::<Vec<_>>().join(", ")
}

pub(crate) fn shown_value(value: &Datum, format: &SessionFormat) -> String {
    if value.is_null() {
        return "null".into();
    }
    let mut text = String::new();
    phantom_types::format::write_text(value, format, &mut text);
    text
}

/// The error for a row that a routine or trigger has changed before its statement could.
pub(crate) fn changed_by_routine(is_delete: bool) -> Error {
    let verb = if is_delete { "deleted" } else { "updated" };
    let message = format!(
        "tuple to be {verb} was already modified by an operation triggered by the current command"
    );
    Error::new(TRIGGERED_DATA_CHANGE_VIOLATION, message).with_hint(
        "Consider using an AFTER trigger instead of a BEFORE trigger to propagate changes to other rows.",
    )
}

/// The error for a row that a MERGE would change twice.
pub(crate) fn merged_twice() -> Error {
    Error::new(sqlstate::CARDINALITY_VIOLATION, "MERGE command cannot affect row a second time")
        .with_hint("Ensure that not more than one source row matches any one target row.")
}

pub(crate) fn negative_limit() -> Error {
    Error::new(sqlstate::INVALID_ROW_COUNT_IN_LIMIT_CLAUSE, "LIMIT must not be negative")
}

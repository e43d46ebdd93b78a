//! A bound COPY between the client and a table or query.
//!
//! COPY FROM runs as batched INSERTs and COPY TO as a SELECT, so defaults, constraints, locks and
//! transactions work as they do for those statements.

use std::fmt::Write as _;

use phantom_types::TypeId;

use crate::needs::Need;
use crate::settings::Encoding;

/// COPY.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Copy {
    /// What its data look like.
    pub form: CopyForm,
    /// Where they come from, or go to.
    pub with: CopyWith,
}

/// What COPY copies.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CopyWith {
    /// FROM STDIN into a table.
    Table {
        /// Its schema and its name.
        name: (String, String),
        /// The columns that are given, and their types.
        columns: Vec<(String, TypeId)>,
        /// What whoever copies has to be allowed.
        need: Need,
    },
    /// TO STDOUT: the text of a query.
    Query(String),
}

/// What the data of a COPY look like.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CopyForm {
    /// How values are written.
    pub format: CopyFormat,
    /// Between two values.
    pub delimiter: u8,
    /// What stands for NULL.
    pub null: String,
    /// Whether the first line names the columns.
    pub has_header: bool,
    /// Around a value of CSV.
    pub quote: u8,
    /// Before a quote inside one.
    pub escape: u8,
    /// The encoding of text and CSV data; `None` is the client's.
    pub encoding: Option<Encoding>,
}

/// How values are written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CopyFormat {
    /// Lines of values, with backslashes.
    Text,
    /// Lines of values, with quotes.
    Csv,
    /// PostgreSQL's binary.
    Binary,
}

impl Copy {
    /// The text of an INSERT of so many rows, all values of which are parameters.
    ///
    /// # Panics
    /// For a COPY that inserts nothing.
    pub fn insert_text(&self, rows: usize) -> String {
        let CopyWith::Table { name: (schema, table), columns, .. } = &self.with else {
            panic!("COPY TO inserts nothing");
        };
        let names: Vec<String> = columns.iter().map(|(name, _)| quoted(name)).collect();
        let mut text = format!("INSERT INTO {}.{}", quoted(schema), quoted(table));
        let _ = write!(text, " ({}) OVERRIDING SYSTEM VALUE VALUES ", names.join(","));
        let mut parameter = 0;
        for row in 0..rows {
            text.push_str(if row == 0 { "(" } else { ",(" });
            for column in 0..columns.len() {
                parameter += 1;
                let _ = write!(text, "{}${parameter}", if column == 0 { "" } else { "," });
            }
            text.push(')');
        }
        text
    }
}

/// A name as it stands in a statement.
pub fn quoted(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_are_inserted_by_parameters() {
        let form = CopyForm {
            format: CopyFormat::Text,
            delimiter: b'\t',
            null: "\\N".into(),
            has_header: false,
            quote: b'"',
            escape: b'"',
            encoding: None,
        };
        let columns = vec![("a".into(), TypeId::INT4), ("b\"c".into(), TypeId::TEXT)];
        let need = Need { of: 0, rights: 0, any: false, by: None };
        let with = CopyWith::Table { name: ("public".into(), "t".into()), columns, need };
        let text = Copy { form, with }.insert_text(2);
        let values = "OVERRIDING SYSTEM VALUE VALUES ($1,$2),($3,$4)";
        assert_eq!(text, format!("INSERT INTO \"public\".\"t\" (\"a\",\"b\"\"c\") {values}"));
    }
}

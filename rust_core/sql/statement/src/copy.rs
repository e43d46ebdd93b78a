//! A bound COPY between the client and a table or query.
//!
//! COPY FROM runs as INSERTs, in batches or as a bulk load, and COPY TO as a SELECT. So defaults,
//! constraints, locks and transactions work as they do for those statements.

use std::fmt::Write as _;

use phantom_base::Set;
use phantom_types::{TypeId, always_quoted};

use crate::needs::Need;
use phantom_settings::Encoding;

/// COPY.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Copy {
    /// The data format and its options.
    pub form: CopyForm,
    /// The direction, with the target table or the source query.
    pub endpoint: CopyEndpoint,
}

/// The target or source of a COPY.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CopyEndpoint {
    /// FROM STDIN into a table.
    Table {
        /// Its schema and its name.
        name: (String, String),
        /// The columns that are given, and their types.
        columns: Vec<(String, TypeId)>,
        /// The privileges that the role needs.
        need: Need,
        /// The text of WHERE.
        filter: Option<String>,
        /// The settings that are read once for many rows, so that their triggers must not change them.
        fixed_settings: Set<String>,
    },
    /// TO STDOUT: the text of a query.
    Query(String),
}

/// The data format of a COPY, with its options.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CopyForm {
    /// Text, CSV or binary.
    pub format: CopyFormat,
    /// The separator between values.
    pub delimiter: u8,
    /// The string that represents NULL.
    pub null: String,
    /// Whether the first line names the columns.
    pub header: Header,
    /// The CSV quote character.
    pub quote: u8,
    /// The CSV character that escapes a quote.
    pub escape: u8,
    /// The encoding of text and CSV data; `None` is the client's.
    pub encoding: Option<Encoding>,
    /// The FORCE options of CSV.
    pub forced: ForceOptions,
}

/// The option HEADER.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Header {
    /// The first line is a row.
    Absent,
    /// The header line is written on output, and skipped on input.
    Present,
    /// The header line must have the names of the copied columns.
    Match,
}

/// The columns that each FORCE option names, if it is given. An empty list stands for `*`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ForceOptions {
    /// `FORCE_QUOTE`: every value but NULL is quoted.
    pub quote: Option<Vec<String>>,
    /// `FORCE_NOT_NULL`: the null string is a value.
    pub not_null: Option<Vec<String>>,
    /// `FORCE_NULL`: the null string is NULL even in quotes.
    pub null: Option<Vec<String>>,
}

impl ForceOptions {
    /// Whether an option applies to a column.
    pub fn applies(option: Option<&Vec<String>>, column: &str) -> bool {
        option.is_some_and(|names| names.is_empty() || names.iter().any(|name| name == column))
    }

    /// The options that are given, with their names.
    pub fn options(&self) -> impl Iterator<Item = (&'static str, &Vec<String>)> {
        let all = [
            ("FORCE_QUOTE", &self.quote),
            ("FORCE_NOT_NULL", &self.not_null),
            ("FORCE_NULL", &self.null),
        ];
        all.into_iter().filter_map(|(option, names)| Some((option, names.as_ref()?)))
    }

    /// The option of this name that lists columns.
    pub fn option_mut(&mut self, name: &str) -> Option<&mut Option<Vec<String>>> {
        match name {
            "force_quote" => Some(&mut self.quote),
            "force_not_null" => Some(&mut self.not_null),
            "force_null" => Some(&mut self.null),
            _ => None,
        }
    }
}

/// Text, CSV or binary.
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
    /// The settings that triggers must not change; `None` for COPY TO.
    pub fn fixed_settings(&self) -> Option<&Set<String>> {
        match &self.endpoint {
            CopyEndpoint::Table { fixed_settings, .. } => Some(fixed_settings),
            CopyEndpoint::Query(_) => None,
        }
    }

    /// The text of an INSERT of `rows` rows, with a parameter for each value.
    ///
    /// # Panics
    /// For a COPY that inserts nothing.
    pub fn insert_text(&self, rows: usize) -> String {
        let CopyEndpoint::Table { name: (schema, table), columns, filter, .. } = &self.endpoint
        else {
            panic!("COPY TO inserts nothing");
        };
        let names: Vec<String> = columns.iter().map(|(name, _)| always_quoted(name)).collect();
        let mut text = format!("INSERT INTO {}.{}", always_quoted(schema), always_quoted(table));
        let names = names.join(",");
        let source = if filter.is_some() { "SELECT * FROM (VALUES" } else { "VALUES" };
        let _ = write!(text, " ({names}) OVERRIDING SYSTEM VALUE {source} ");
        let mut parameter = 0;
        for row in 0..rows {
            text.push_str(if row == 0 { "(" } else { ",(" });
            for column in 0..columns.len() {
                parameter += 1;
                let _ = write!(text, "{}${parameter}", if column == 0 { "" } else { "," });
            }
            text.push(')');
        }
        if let Some(filter) = filter {
            let _ = write!(text, ") AS {} ({names}) WHERE {filter}", always_quoted(table));
        }
        text
    }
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
            header: Header::Absent,
            forced: ForceOptions::default(),
            quote: b'"',
            escape: b'"',
            encoding: None,
        };
        let columns = vec![("a".into(), TypeId::INT4), ("b\"c".into(), TypeId::TEXT)];
        let need = Need {
            object: 0,
            rights: 0,
            any: false,
            by: None,
            is_named: true,
            extent: crate::needs::Extent::Whole,
        };
        let with = CopyEndpoint::Table {
            name: ("public".into(), "t".into()),
            columns,
            need,
            filter: None,
            fixed_settings: Set::new(),
        };
        let text = Copy { form, endpoint: with }.insert_text(2);
        let values = "OVERRIDING SYSTEM VALUE VALUES ($1,$2),($3,$4)";
        assert_eq!(text, format!("INSERT INTO \"public\".\"t\" (\"a\",\"b\"\"c\") {values}"));
    }
}

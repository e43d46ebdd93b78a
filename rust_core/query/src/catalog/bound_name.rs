//! The tables and columns that a RETURN or BEGIN ATOMIC body names.
//!
//! Each stored statement of such a body begins with a comment that lists them, as `OID.ATTNUM.HASH`.

use phantom_types::codec::key::hash_encoded;

use super::Table;

const OPENING: &str = "/* names ";
const CLOSING: &str = " */ ";

/// A table or a column, with the name that it had.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BoundName {
    /// The table's OID.
    pub table: u32,
    /// The column's number; 0 for the table itself.
    pub attnum: u16,
    hash: u64,
}

impl BoundName {
    /// The current name of a table or of its column; `None` for a dropped column.
    pub fn of(table: &Table, attnum: u16) -> Option<Self> {
        let name = match attnum {
            0 => &format!("{}.{}", table.schema, table.name),
            _ => &table.column(attnum).filter(|it| !it.is_dropped)?.name,
        };
        Some(Self { table: table.oid, attnum, hash: hash_encoded(name.as_bytes()) })
    }

    /// The comment that stores these names.
    pub fn comment(names: impl Iterator<Item = Self>) -> String {
        let entries: Vec<_> =
            names.map(|it| format!("{}.{}.{}", it.table, it.attnum, it.hash)).collect();
        format!("{OPENING}{}{CLOSING}", entries.join(" "))
    }

    pub(super) fn all_in(source: &str) -> impl Iterator<Item = Self> {
        let lists = source.split(OPENING).skip(1).filter_map(|rest| rest.split(CLOSING).next());
        lists.flat_map(str::split_whitespace).filter_map(|entry| {
            let (table, rest) = entry.split_once('.')?;
            let (attnum, hash) = rest.split_once('.')?;
            Some(Self {
                table: table.parse().ok()?,
                attnum: attnum.parse().ok()?,
                hash: hash.parse().ok()?,
            })
        })
    }
}

//! The tables and columns that a RETURN or BEGIN ATOMIC body names.
//!
//! Each stored statement of such a body begins with a comment that lists them, as `OID.ATTNUM.HASH`. A `?` follows
//! a name that is only reserved. A hash of 0 marks the end of a table that must gain no column.

use phantom_types::codec::key::hash_encoded;

use super::Table;

const OPENING: &str = "/* names ";
const CLOSING: &str = " */ ";
/// The hash of a column that must not exist.
const ABSENT: u64 = 0;

/// A table or a column, with the name that it had.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct BoundName {
    /// The table's OID.
    pub table: u32,
    /// The column's number; 0 for the table itself.
    attnum: u16,
    hash: u64,
    is_reserved: bool,
}

impl BoundName {
    /// The current name of a table or of its column; `None` for a dropped column.
    pub fn of(table: &Table, attnum: u16) -> Option<Self> {
        let name = match attnum {
            0 => &format!("{}.{}", table.schema, table.name),
            _ => &table.column(attnum).filter(|it| !it.is_dropped)?.name,
        };
        Some(Self {
            table: table.oid,
            attnum,
            hash: hash_encoded(name.as_bytes()),
            is_reserved: false,
        })
    }

    /// The current names of a table's columns.
    pub fn columns(table: &Table) -> impl Iterator<Item = Self> {
        (1..).take(table.columns.len()).filter_map(|attnum| Self::of(table, attnum))
    }

    /// The place after a table's last column, which no column may take.
    pub fn end(table: &Table) -> Self {
        let attnum = Self::columns(table).last().map_or(0, |last| last.attnum) + 1;
        Self { table: table.oid, attnum, hash: ABSENT, is_reserved: false }
    }

    /// A name that no other column of the table may take. The table need not have it, nor keep it.
    pub fn reserved(table: &Table, name: &str) -> Self {
        let attnum = table.attnum(name).unwrap_or_default();
        Self { table: table.oid, attnum, hash: hash_encoded(name.as_bytes()), is_reserved: true }
    }

    /// Whether the name still has its meaning in this version of its table.
    pub fn is_valid_in(self, table: &Table) -> bool {
        if self.hash == ABSENT {
            return Self::end(table) == self;
        }
        if !self.is_reserved {
            return Self::of(table, self.attnum) == Some(self);
        }
        Self::columns(table).all(|column| column.hash != self.hash || column.attnum == self.attnum)
    }

    /// The comment that stores these names.
    pub fn comment(names: impl Iterator<Item = Self>) -> String {
        let entry = |name: Self| {
            let mark = if name.is_reserved { "?" } else { "" };
            format!("{}.{}.{}{mark}", name.table, name.attnum, name.hash)
        };
        let entries: Vec<String> = names.map(entry).collect();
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
                hash: hash.trim_end_matches('?').parse().ok()?,
                is_reserved: hash.ends_with('?'),
            })
        })
    }
}

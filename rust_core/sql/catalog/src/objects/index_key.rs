//! One key of an index, and the order of its entries.

use phantom_text::collator::Collator;

use super::{Collation, Index, Table};

/// The operator classes that order texts by their bytes under any collation, with their OIDs.
pub const PATTERN_CLASSES: [(&str, u32); 3] =
    [("text_pattern_ops", 4217), ("varchar_pattern_ops", 4218), ("bpchar_pattern_ops", 4219)];

/// A key column of an index. The direction is only recorded: entries are always ascending.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct IndexKey {
    /// The column's number; 0 is an expression.
    pub column: u16,
    /// DESC.
    pub descending: bool,
    /// NULLS FIRST.
    pub nulls_first: bool,
    /// The position of its operator class in `PATTERN_CLASSES`.
    pub pattern_class: Option<u8>,
    /// Its collation, if that is not the one of its column or expression.
    pub collation: Option<Collation>,
}

impl IndexKey {
    /// A column without options.
    pub fn of(column: u16) -> Self {
        Self { column, ..Self::default() }
    }

    /// 1: descending, 2: NULLs first, 4 and 8: the pattern class, counted from 1.
    pub(super) fn flags(self) -> u8 {
        u8::from(self.descending)
            | u8::from(self.nulls_first) << 1
            | self.pattern_class.map_or(0, |at| at + 1) << 2
    }

    pub(super) fn with_flags(column: u16, flags: u8) -> Self {
        let pattern_class = (flags >> 2 & 3).checked_sub(1);
        Self {
            column,
            descending: flags & 1 != 0,
            nulls_first: flags & 2 != 0,
            pattern_class,
            collation: None,
        }
    }
}

impl Index {
    /// The collation of each key.
    pub fn collations(&self, table: &Table) -> impl Iterator<Item = Collation> {
        self.parts().map(|(key, expression)| {
            let own = || {
                expression
                    .map(|source| source.collation)
                    .or_else(|| Some(table.column(key.column)?.collation))
            };
            key.collation.or_else(own).unwrap_or(Collation::Default)
        })
    }

    /// For each key, the collator whose sort keys the entries hold instead of the values.
    pub fn collators(&self, table: &Table) -> impl Iterator<Item = Option<&'static Collator>> {
        self.keys.iter().zip(self.collations(table)).map(|(key, collation)| {
            let collator = collation.collator()?;
            // The bytes of the distribution column put an entry into the shard of its row.
            let routes = table.hashing().is_some_and(|hashing| hashing.column == key.column);
            (self.method.is_ordered() && key.pattern_class.is_none() && !routes).then_some(collator)
        })
    }
}

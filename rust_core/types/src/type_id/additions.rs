//! The groups of types and functions that earlier releases lack. Each has a feature bit.

use super::TypeId;

/// A group of types and functions. Its number is that of its feature bit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Addition {
    /// `regprocedure`, TABLESAMPLE, and functions such as `corr`.
    KeyCasts = 26,
    /// `halfvec`, `sparsevec` and the `ruvector_` names of vector functions.
    SearchTypes = 44,
    /// Routines, and the functions that describe them.
    Routines = 48,
    /// Row values and domains.
    UserTypes = 49,
    /// Row security and MERGE.
    RowSecurity = 54,
    /// Partitioned tables.
    Partitions = 55,
    /// Materialized views.
    MaterializedViews = 56,
    /// Inverted indexes and `pg_trgm`.
    Inverted = 50,
    /// Full-text search.
    TextSearch = 51,
    /// Network addresses and bit strings.
    AddressesAndBits = 52,
    /// The keys and lock tokens of rows as values, and domains in the signatures of routines.
    RowKeys = 58,
    /// Ranges, `jsonpath`, `citext`, `hstore`, `unaccent`, `crypt` and `json_populate_record`.
    RangesAndPaths = 59,
    /// Release level 1: everything that came after the feature bits above.
    Level1 = 60,
}

impl Addition {
    /// Its feature bit.
    pub const fn bit(self) -> u64 {
        1 << self as u32
    }
}

impl TypeId {
    /// The addition that brought this type, or its element type.
    pub fn addition(self) -> Option<Addition> {
        self.record()?.since
    }

    /// The feature bits that a node needs to handle its values.
    pub fn additions(self) -> u64 {
        let addition = if self.has_rows() { Some(Addition::UserTypes) } else { self.addition() };
        addition.map_or(0, Addition::bit)
    }
}

//! The groups of types and functions that earlier releases lack.

use phantom_base::release::ReleaseLevel;

use super::TypeId;

/// A group of types and functions. New ones belong to a `Level`; each of the others has a feature bit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Addition {
    /// `regprocedure`, TABLESAMPLE, and functions such as `corr`.
    KeyCasts,
    /// `halfvec`, `sparsevec` and the `ruvector_` names of vector functions.
    SearchTypes,
    /// Routines, and the functions that describe them.
    Routines,
    /// Row values and domains.
    UserTypes,
    /// Row security and MERGE.
    RowSecurity,
    /// Partitioned tables.
    Partitions,
    /// Materialized views.
    MaterializedViews,
    /// Inverted indexes and `pg_trgm`.
    Inverted,
    /// Full-text search.
    TextSearch,
    /// Network addresses and bit strings.
    AddressesAndBits,
    /// The keys and lock tokens of rows as values, and domains in the signatures of routines.
    RowKeys,
    /// Ranges, `jsonpath`, `citext`, `hstore`, `unaccent`, `crypt` and `json_populate_record`.
    RangesAndPaths,
    /// All that the release of this level adds.
    Level(usize),
}

impl Addition {
    /// The feature word that it needs.
    pub const fn bit(self) -> u64 {
        match self {
            Self::KeyCasts => 1 << 26,
            Self::SearchTypes => 1 << 44,
            Self::Routines => 1 << 48,
            Self::UserTypes => 1 << 49,
            Self::RowSecurity => 1 << 54,
            Self::Partitions => 1 << 55,
            Self::MaterializedViews => 1 << 56,
            Self::Inverted => 1 << 50,
            Self::TextSearch => 1 << 51,
            Self::AddressesAndBits => 1 << 52,
            Self::RowKeys => 1 << 58,
            Self::RangesAndPaths => 1 << 59,
            Self::Level(level) => ReleaseLevel(level).bits(),
        }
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

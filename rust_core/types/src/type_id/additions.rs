//! The groups of types and functions that earlier releases lack. Each has a feature bit.

use super::{Category, Facts, TypeId};

/// A group of types and functions. Its number is that of its feature bit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Addition {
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
    /// The keys of rows as values, and domains in the signatures of routines.
    RowKeys = 58,
}

impl Addition {
    /// Its feature bit.
    pub const fn bit(self) -> u64 {
        1 << self as u32
    }
}

impl TypeId {
    /// `tsvector`
    pub const TSVECTOR: Self = Self(3614);
    /// `tsquery`
    pub const TSQUERY: Self = Self(3615);
    /// `regconfig`
    pub const REGCONFIG: Self = Self(3734);
    /// `inet`
    pub const INET: Self = Self(869);
    /// `cidr`
    pub const CIDR: Self = Self(650);
    /// `macaddr`
    pub const MACADDR: Self = Self(829);
    /// `bit`
    pub const BIT: Self = Self(1560);
    /// `bit varying`
    pub const VARBIT: Self = Self(1562);

    /// The addition that brought this type, or its element type.
    pub fn addition(self) -> Option<Addition> {
        match self.element().unwrap_or(self) {
            Self::TSVECTOR | Self::TSQUERY | Self::REGCONFIG => Some(Addition::TextSearch),
            Self::INET | Self::CIDR | Self::MACADDR | Self::BIT | Self::VARBIT => {
                Some(Addition::AddressesAndBits)
            }
            _ => None,
        }
    }

    /// Whether its values are `Datum::Packed`, and are not rows.
    pub fn is_packed(self) -> bool {
        self.is_bits()
            || self.is_ip_address()
            || matches!(
                self,
                Self::HALFVEC | Self::SPARSEVEC | Self::TSVECTOR | Self::TSQUERY | Self::MACADDR
            )
    }

    /// Whether this is `bit` or `bit varying`.
    pub fn is_bits(self) -> bool {
        matches!(self, Self::BIT | Self::VARBIT)
    }

    /// Whether this is `inet` or `cidr`.
    pub fn is_ip_address(self) -> bool {
        matches!(self, Self::INET | Self::CIDR)
    }

    pub(super) const fn facts_of_addition(self) -> Option<Facts> {
        use Category::{BitString, Network, Numeric, User};
        let (name, sql_name, length, category, preferred) = match self {
            Self::TSVECTOR => ("tsvector", "tsvector", -1, User, false),
            Self::TSQUERY => ("tsquery", "tsquery", -1, User, false),
            Self::REGCONFIG => ("regconfig", "regconfig", 4, Numeric, false),
            Self::INET => ("inet", "inet", -1, Network, true),
            Self::CIDR => ("cidr", "cidr", -1, Network, false),
            Self::MACADDR => ("macaddr", "macaddr", 6, User, false),
            Self::BIT => ("bit", "bit", -1, BitString, false),
            Self::VARBIT => ("varbit", "bit varying", -1, BitString, true),
            _ => return None,
        };
        Some(Facts { name, sql_name, length, category, preferred })
    }
}

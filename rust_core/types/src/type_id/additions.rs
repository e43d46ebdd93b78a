//! The groups of types and functions that earlier releases lack. Each has a feature bit.

use super::{Category, Facts, TypeId};

/// See `TypeId::shown_oid`.
const SHOWN_OFFSET: u32 = 6_000;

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
    /// `jsonpath`
    pub const JSONPATH: Self = Self(4072);
    /// `citext`
    pub const CITEXT: Self = Self(15_410);
    /// `hstore`
    pub const HSTORE: Self = Self(15_412);
    /// `int4range`
    pub const INT4RANGE: Self = Self(3904);
    /// `numrange`
    pub const NUMRANGE: Self = Self(3906);
    /// `tsrange`
    pub const TSRANGE: Self = Self(3908);
    /// `tstzrange`
    pub const TSTZRANGE: Self = Self(3910);
    /// `daterange`
    pub const DATERANGE: Self = Self(3912);
    /// `int8range`
    pub const INT8RANGE: Self = Self(3926);
    /// `anyrange`, a polymorphic type.
    pub const ANYRANGE: Self = Self(3831);

    /// The type of a range's bounds; `None` for other types.
    pub const fn subtype(self) -> Option<Self> {
        Some(match self {
            Self::INT4RANGE => Self::INT4,
            Self::NUMRANGE => Self::NUMERIC,
            Self::TSRANGE => Self::TIMESTAMP,
            Self::TSTZRANGE => Self::TIMESTAMPTZ,
            Self::DATERANGE => Self::DATE,
            Self::INT8RANGE => Self::INT8,
            _ => return None,
        })
    }

    /// Whether it is a range type.
    pub const fn is_range(self) -> bool {
        self.subtype().is_some()
    }

    /// The range type with bounds of this type.
    pub fn range(self) -> Option<Self> {
        Self::PLAIN.into_iter().find(|it| it.subtype() == Some(self))
    }

    /// Whether an extension provides it, or its element type.
    pub fn is_of_extension(self) -> bool {
        self.has_vectors() || (Self::CITEXT..=Self::HSTORE_ARRAY).contains(&self)
    }

    /// The OID that clients see. Drivers take any below 10,000 for one of PostgreSQL's own types, but descriptors
    /// store such numbers for vectors.
    pub fn shown_oid(self) -> u32 {
        if self.has_vectors() { self.0 + SHOWN_OFFSET } else { self.0 }
    }

    /// The inverse of `shown_oid`. A stored OID stays as it is.
    pub fn of_shown(oid: u32) -> Self {
        Some(Self(oid.wrapping_sub(SHOWN_OFFSET)))
            .filter(|it| it.has_vectors())
            .unwrap_or(Self(oid))
    }

    /// The addition that brought this type, or its element type.
    pub fn addition(self) -> Option<Addition> {
        match self.element().unwrap_or(self) {
            Self::REGPROCEDURE => Some(Addition::KeyCasts),
            Self::HALFVEC | Self::SPARSEVEC => Some(Addition::SearchTypes),
            Self::TSVECTOR | Self::TSQUERY | Self::REGCONFIG => Some(Addition::TextSearch),
            Self::INET | Self::CIDR | Self::MACADDR | Self::BIT | Self::VARBIT => {
                Some(Addition::AddressesAndBits)
            }
            Self::JSONPATH | Self::CITEXT | Self::HSTORE | Self::ANYRANGE => {
                Some(Addition::RangesAndPaths)
            }
            other => other.is_range().then_some(Addition::RangesAndPaths),
        }
    }

    /// The feature bits that a node needs to handle its values.
    pub fn additions(self) -> u64 {
        let addition = if self.has_rows() { Some(Addition::UserTypes) } else { self.addition() };
        addition.map_or(0, Addition::bit)
    }

    /// Whether its values are `Datum::Packed`, and are not rows.
    pub fn is_packed(self) -> bool {
        self.is_bits()
            || self.is_ip_address()
            || self.is_range()
            || matches!(
                self,
                Self::HALFVEC
                    | Self::SPARSEVEC
                    | Self::TSVECTOR
                    | Self::TSQUERY
                    | Self::MACADDR
                    | Self::JSONPATH
                    | Self::CITEXT
                    | Self::HSTORE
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
        use Category::{BitString, Network, Numeric, Pseudo, Range, String, User};
        let (name, sql_name, length, category, preferred) = match self {
            Self::TSVECTOR => ("tsvector", "tsvector", -1, User, false),
            Self::TSQUERY => ("tsquery", "tsquery", -1, User, false),
            Self::REGCONFIG => ("regconfig", "regconfig", 4, Numeric, false),
            Self::INET => ("inet", "inet", -1, Network, true),
            Self::CIDR => ("cidr", "cidr", -1, Network, false),
            Self::MACADDR => ("macaddr", "macaddr", 6, User, false),
            Self::BIT => ("bit", "bit", -1, BitString, false),
            Self::VARBIT => ("varbit", "bit varying", -1, BitString, true),
            Self::JSONPATH => ("jsonpath", "jsonpath", -1, User, false),
            Self::CITEXT => ("citext", "citext", -1, String, false),
            Self::HSTORE => ("hstore", "hstore", -1, User, false),
            Self::INT4RANGE => ("int4range", "int4range", -1, Range, false),
            Self::NUMRANGE => ("numrange", "numrange", -1, Range, false),
            Self::TSRANGE => ("tsrange", "tsrange", -1, Range, false),
            Self::TSTZRANGE => ("tstzrange", "tstzrange", -1, Range, false),
            Self::DATERANGE => ("daterange", "daterange", -1, Range, false),
            Self::INT8RANGE => ("int8range", "int8range", -1, Range, false),
            Self::ANYRANGE => ("anyrange", "anyrange", -1, Pseudo, false),
            _ => return None,
        };
        Some(Facts { name, sql_name, length, category, preferred })
    }
}

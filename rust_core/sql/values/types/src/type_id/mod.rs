//! Types by PostgreSQL's OIDs: names, lengths, categories, and what a modifier means.
//!
//! A modifier (typmod) is the `(10,2)` of `numeric(10,2)`, packed as PostgreSQL packs it, for it
//! travels in `RowDescription`: numeric `(precision << 16 | scale & 0x7ff) + 4`, varchar and character `n + 4`,
//! time and timestamps `p`, interval its fields and `p`. -1 is none.

mod arrays;
mod builtin;
mod polymorphic;
mod record;
pub mod row_array;

use std::fmt;

use phantom_base::cbor::{self, Malformed};
use phantom_base::{Error, Result, sqlstate};

pub(crate) use builtin::builtin_types;
use phantom_datetime::typmod::{interval_fields, interval_typmod, pack_interval};
pub use record::OperatorClass;
use record::Record;

/// The first OID of user-defined objects, as in PostgreSQL.
pub const FIRST_USER_OID: u32 = 16_384;

/// The bits that are set in the OID of a composite type. Objects are numbered below them.
const COMPOSITE_BITS: u32 = 3 << 29;
/// The one of `COMPOSITE_BITS` that is set in the OID of a domain.
const DOMAIN_BIT: u32 = 1 << 30;

/// The amount that `TypeId::shown_oid` adds to the stored OIDs of vector types.
const SHOWN_OFFSET: u32 = 6_000;

/// The modifier of a type without one.
pub const NO_TYPMOD: i32 = -1;

/// The pseudo-schema in which stored expressions name user-defined types by OID. Users cannot
/// create a schema with this prefix.
pub const STORED_TYPE_SCHEMA: &str = "pg_type";

/// The offset that PostgreSQL adds to lengths in type modifiers, historically the size of a header.
const HEADER: i32 = 4;
const NUMERIC_PRECISION_MAX: i32 = 1000;
const NUMERIC_SCALE_LIMIT: i32 = 1000;
/// The largest `n` in `varchar(n)` and `character(n)`.
pub const LENGTH_MAX: i32 = 10_485_760;
/// The most dimensions of a `vector`.
pub(crate) const VECTOR_DIMENSIONS_MAX: usize = 16_000;
/// The most dimensions of a `sparsevec`.
pub(crate) const SPARSE_DIMENSIONS_MAX: usize = 1_000_000_000;
const FRACTION_DIGITS_MAX: i32 = 6;

/// A type, by its OID in `pg_type`. Values have only the types listed in `builtin` and user-defined ones.
/// A user's type has an even OID, and its array type the next one. High bits tell its kind.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TypeId(pub u32);

cbor::converted!(TypeId as u32, |ty| ty.0, |oid| {
    TypeId::from_oid(oid).ok_or_else(|| Malformed::message(format!("unknown type {oid}")))
});

/// `pg_type.typcategory`, as far as our types need it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Category {
    /// `A`
    Array,
    /// `B`
    Boolean,
    /// `C`
    Composite,
    /// `D`
    DateTime,
    /// `E`
    Enum,
    /// `I`
    Network,
    /// `N`
    Numeric,
    /// `P`
    Pseudo,
    /// `R`
    Range,
    /// `S`
    String,
    /// `T`
    TimeSpan,
    /// `U`
    User,
    /// `V`
    BitString,
    /// `Z`
    Internal,
    /// `X`
    Unknown,
}

impl Category {
    /// The letter in `pg_type`.
    pub fn letter(self) -> char {
        match self {
            Self::Array => 'A',
            Self::Boolean => 'B',
            Self::Composite => 'C',
            Self::DateTime => 'D',
            Self::Enum => 'E',
            Self::Network => 'I',
            Self::Numeric => 'N',
            Self::Pseudo => 'P',
            Self::Range => 'R',
            Self::String => 'S',
            Self::TimeSpan => 'T',
            Self::User => 'U',
            Self::BitString => 'V',
            Self::Internal => 'Z',
            Self::Unknown => 'X',
        }
    }
}

impl TypeId {
    /// `record`: a row value without a named type. No column has it, so it is not among `ALL`.
    pub const RECORD: Self = Self(2249);
    /// `record[]`
    pub const RECORD_ARRAY: Self = Self(2287);

    fn expect_record(self) -> &'static Record {
        self.record().unwrap_or_else(|| panic!("type {} is not a known type", self.0))
    }

    /// The OID that clients see. Drivers take any OID below 10,000 for one of PostgreSQL's own types, but
    /// descriptors store such OIDs for the vector types, so those are shifted.
    pub fn shown_oid(self) -> u32 {
        if self.has_vectors() { self.0 + SHOWN_OFFSET } else { self.0 }
    }

    /// The inverse of `shown_oid`. A stored OID stays as it is.
    pub fn of_shown(oid: u32) -> Self {
        Some(Self(oid.wrapping_sub(SHOWN_OFFSET)))
            .filter(|ty| ty.has_vectors())
            .unwrap_or(Self(oid))
    }

    /// The type with this OID, if it is one of ours.
    pub fn from_oid(oid: u32) -> Option<Self> {
        Some(Self::of_shown(oid)).filter(|ty| ty.record().is_some())
    }

    /// The type with this `typname` (`int4`, not `integer`; the parser has mapped the latter).
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().chain(Self::PSEUDO).find(|ty| ty.expect_record().name == name)
    }

    /// The type of an extension with this name. `ruvector` is another name for `vector`.
    pub fn of_extension(name: &str) -> Option<Self> {
        match name {
            "vector" | "ruvector" => Some(Self::VECTOR),
            "_vector" | "_ruvector" => Some(Self::VECTOR_ARRAY),
            _ => Self::from_name(name).filter(|ty| ty.is_of_extension()),
        }
    }

    /// The type with this `typname` or SQL name in any case, as `to_regtype` reads it. A modifier
    /// is ignored.
    pub fn from_sql_name(name: &str) -> Option<Self> {
        let mut bare = name.trim().to_owned();
        if let (Some(open), Some(close)) = (bare.find('('), bare.find(')'))
            && open < close
        {
            bare.replace_range(open..=close, " ");
        }
        if let Some(element) = bare.trim_end().strip_suffix("[]") {
            return Self::from_sql_name(element)?.array();
        }
        // A quoted name is a `typname`, which makes `"char"` differ from `char`.
        if let Some(quoted) = bare.trim().strip_prefix('"') {
            return Self::from_name(quoted.strip_suffix('"')?);
        }
        let words: Vec<String> = bare.split_whitespace().map(str::to_ascii_lowercase).collect();
        let joined = words.join(" ");
        let joined = joined.strip_prefix("pg_catalog.").unwrap_or(&joined);
        match joined {
            "int" => Some(Self::INT4),
            "float" => Some(Self::FLOAT8),
            "decimal" | "dec" => Some(Self::NUMERIC),
            "char" => Some(Self::BPCHAR),
            "time" => Some(Self::TIME),
            "timestamp" => Some(Self::TIMESTAMP),
            _ => Self::from_name(joined)
                .or_else(|| Self::ALL.into_iter().find(|ty| ty.expect_record().sql_name == joined)),
        }
    }

    /// `pg_type.typname`.
    pub fn name(self) -> &'static str {
        self.expect_record().name
    }

    /// The name in messages: `format_type(oid, NULL)`.
    pub fn sql_name(self) -> &'static str {
        self.expect_record().sql_name
    }

    /// `pg_type.typlen`: bytes, or -1 where it varies (-2 for `unknown`).
    pub fn length(self) -> i16 {
        self.expect_record().length
    }

    /// `pg_type.typcategory`.
    pub fn category(self) -> Category {
        self.expect_record().category
    }

    /// Whether the type is the preferred one of its category.
    pub fn is_preferred(self) -> bool {
        self.expect_record().is_preferred
    }

    /// Whether values of the type are text.
    pub fn is_text(self) -> bool {
        matches!(self, Self::TEXT | Self::VARCHAR | Self::NAME | Self::UNKNOWN | Self::VOID)
    }

    /// Whether it is an enumerated type.
    pub const fn is_enum(self) -> bool {
        self.0 >= FIRST_USER_OID && self.0 & (COMPOSITE_BITS | 1) == 0
    }

    /// Whether it is a composite type that a user has defined.
    pub const fn is_composite(self) -> bool {
        self.0 & (COMPOSITE_BITS | 1) == COMPOSITE_BITS
    }

    /// Whether it is a domain or the array of one. No value has such a type: the values of a domain have its
    /// base type.
    pub const fn is_domain(self) -> bool {
        self.0 & COMPOSITE_BITS == DOMAIN_BIT
    }

    /// Whether its values are rows: it is a composite type or `record`.
    pub const fn is_row(self) -> bool {
        self.0 == Self::RECORD.0 || self.is_composite()
    }

    /// Whether its values are rows, or arrays of rows.
    pub const fn has_rows(self) -> bool {
        Self(self.0 & !1).is_composite() || matches!(self, Self::RECORD | Self::RECORD_ARRAY)
    }

    /// The user-defined type itself, or the element type of its array.
    pub const fn user_type(self) -> Option<Self> {
        if self.0 < FIRST_USER_OID { None } else { Some(Self(self.0 & !1)) }
    }

    /// Whether it is one of pgvector's types, or an array of one.
    pub fn has_vectors(self) -> bool {
        (Self::VECTOR..=Self::SPARSEVEC_ARRAY).contains(&self)
    }

    /// Whether values of the type are whole numbers of 2, 4 or 8 bytes.
    pub fn is_integer(self) -> bool {
        matches!(self, Self::INT2 | Self::INT4 | Self::INT8)
    }

    /// Whether this is `bit` or `bit varying`.
    pub fn is_bits(self) -> bool {
        matches!(self, Self::BIT | Self::VARBIT)
    }

    /// Whether this is `inet` or `cidr`.
    pub fn is_ip_address(self) -> bool {
        matches!(self, Self::INET | Self::CIDR)
    }

    /// Whether its modifier is the number of decimals of a second.
    fn has_precision(self) -> bool {
        self.has_modifiers() && self.category() == Category::DateTime
    }

    /// Whether this is `real` or `double precision`.
    pub fn is_float(self) -> bool {
        matches!(self, Self::FLOAT4 | Self::FLOAT8)
    }

    /// The name with its modifier: `format_type(oid, typmod)`. A user-defined type is named by OID, as in
    /// stored expressions (`CatalogView::with_object_names`).
    pub fn format(self, typmod: i32) -> String {
        if let Some(element_type) = self.user_type() {
            let array = if self.is_array() { "[]" } else { "" };
            return format!("{STORED_TYPE_SCHEMA}.\"{}\"{array}", element_type.0);
        }
        if typmod < 0 {
            return self.sql_name().to_owned();
        }
        if let Some(element) = self.element()
            && !self.is_vector()
        {
            return element.format(typmod) + "[]";
        }
        match self {
            Self::NUMERIC => match phantom_numeric::unpack_typmod(typmod) {
                Some((precision, scale)) => format!("numeric({precision},{scale})"),
                None => "numeric".to_owned(),
            },
            Self::VARCHAR if typmod > HEADER => format!("character varying({})", typmod - HEADER),
            Self::BPCHAR if typmod > HEADER => format!("character({})", typmod - HEADER),
            _ if self.has_precision() => self.sql_name().replacen(' ', &format!("({typmod}) "), 1),
            Self::INTERVAL => format_interval(typmod),
            _ if self.has_vectors() || self.is_bits() => format!("{}({typmod})", self.sql_name()),
            _ => self.sql_name().to_owned(),
        }
    }

    /// Packs the modifiers that were written after a type's name. Fails with 22023 when one is out of range,
    /// 42601 when the type takes none.
    pub fn pack_typmod(self, modifiers: &[i32]) -> Result<i32> {
        if modifiers.is_empty() {
            return Ok(NO_TYPMOD);
        }
        if let Some(element) = self.element() {
            return element.pack_typmod(modifiers);
        }
        match (self, modifiers) {
            (Self::NUMERIC, &[precision]) => pack_numeric(precision, 0),
            (Self::NUMERIC, &[precision, scale]) => pack_numeric(precision, scale),
            (Self::NUMERIC, _) => Err(invalid("invalid NUMERIC type modifier")),
            (Self::VARCHAR, &[length]) => pack_length(length, "varchar", LENGTH_MAX),
            (Self::BIT | Self::VARBIT, &[length]) => {
                Ok(pack_length(length, self.name(), 8 * LENGTH_MAX)? - HEADER)
            }
            (_, &[dimensions]) if self.has_vectors() => pack_dimensions(self, dimensions),
            (Self::BPCHAR, &[length]) => pack_length(length, "char", LENGTH_MAX),
            (_, &[digits]) if self.has_precision() && digits < 0 => {
                let name = self.sql_name().replacen(' ', &format!("({digits}) "), 1);
                let name = name.trim_end_matches(" without time zone").to_ascii_uppercase();
                Err(invalid(format!("{name} precision must not be negative")))
            }
            // PostgreSQL warns and uses 6. This code cannot emit a warning.
            (_, &[digits]) if self.has_precision() => Ok(digits.min(FRACTION_DIGITS_MAX)),
            (Self::INTERVAL, &[fields]) => Ok(pack_interval(fields, None)),
            (Self::INTERVAL, &[_, digits]) if digits < 0 => {
                Err(invalid(format!("INTERVAL({digits}) precision must not be negative")))
            }
            (Self::INTERVAL, &[fields, digits]) => {
                Ok(pack_interval(fields, Some(digits.min(FRACTION_DIGITS_MAX))))
            }
            _ if self.has_modifiers() => Err(invalid("invalid type modifier")),
            _ => Err(Error::new(
                sqlstate::SYNTAX_ERROR,
                format!("type modifier is not allowed for type \"{}\"", self.name()),
            )),
        }
    }
}

impl fmt::Debug for TypeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.record() {
            Some(record) if self.0 < FIRST_USER_OID => f.write_str(record.name),
            _ => write!(f, "type {}", self.0),
        }
    }
}

impl fmt::Display for TypeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

fn invalid(message: impl Into<String>) -> Error {
    Error::new(sqlstate::INVALID_PARAMETER_VALUE, message)
}

fn pack_numeric(precision: i32, scale: i32) -> Result<i32> {
    if !(1..=NUMERIC_PRECISION_MAX).contains(&precision) {
        return Err(invalid(format!(
            "NUMERIC precision {precision} must be between 1 and {NUMERIC_PRECISION_MAX}"
        )));
    }
    if !(-NUMERIC_SCALE_LIMIT..=NUMERIC_SCALE_LIMIT).contains(&scale) {
        return Err(invalid(format!(
            "NUMERIC scale {scale} must be between -{NUMERIC_SCALE_LIMIT} and \
             {NUMERIC_SCALE_LIMIT}"
        )));
    }
    Ok(numeric_modifier(precision, scale))
}

/// The modifier of `numeric(precision, scale)`, without a check of their ranges.
pub fn numeric_modifier(precision: i32, scale: i32) -> i32 {
    (precision << 16 | scale & 0x7ff) + HEADER
}

/// The name of `interval` with a modifier's fields and precision.
fn format_interval(typmod: i32) -> String {
    let Some((fields, digits)) = interval_typmod(typmod) else { return "interval".to_owned() };
    let fields = interval_fields(fields).unwrap_or("");
    let digits = digits.map_or_else(String::new, |digits| format!("({digits})"));
    format!("interval{fields}{digits}")
}

fn pack_length(length: i32, type_name: &str, most: i32) -> Result<i32> {
    if length < 1 {
        return Err(invalid(format!("length for type {type_name} must be at least 1")));
    }
    if length > most {
        return Err(invalid(format!("length for type {type_name} cannot exceed {most}")));
    }
    Ok(length + HEADER)
}

/// The length of a `varchar` or `character` modifier; `None` if there is no modifier.
pub fn varchar_typmod(typmod: i32) -> Option<usize> {
    usize::try_from(typmod.checked_sub(HEADER)?).ok()
}

/// The modifier of `vector(dimensions)`. Fails with 22023.
fn pack_dimensions(ty: TypeId, dimensions: i32) -> Result<i32> {
    let most = if ty == TypeId::SPARSEVEC { SPARSE_DIMENSIONS_MAX } else { VECTOR_DIMENSIONS_MAX };
    let why = match usize::try_from(dimensions) {
        Ok(0) | Err(_) => "must be at least 1".to_owned(),
        Ok(count) if count > most => format!("cannot exceed {most}"),
        Ok(_) => return Ok(dimensions),
    };
    Err(Error::new(
        sqlstate::INVALID_PARAMETER_VALUE,
        format!("dimensions for type {} {why}", ty.sql_name()),
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn modifiers_are_printed_as_they_were_written() {
        for (ty, modifiers, printed) in [
            (TypeId::NUMERIC, &[10, 2][..], "numeric(10,2)"),
            (TypeId::NUMERIC, &[5, -3], "numeric(5,-3)"),
            (TypeId::NUMERIC, &[7], "numeric(7,0)"),
            (TypeId::NUMERIC, &[], "numeric"),
            (TypeId::VARCHAR, &[20], "character varying(20)"),
            (TypeId::TIMESTAMPTZ, &[3], "timestamp(3) with time zone"),
            (TypeId::INT4, &[], "integer"),
        ] {
            let typmod = ty.pack_typmod(modifiers).unwrap();
            assert_eq!(ty.format(typmod), printed);
        }
    }

    #[test]
    fn modifiers_out_of_range_are_refused() {
        let message = |ty: TypeId, modifiers| ty.pack_typmod(modifiers).unwrap_err().to_string();
        assert_eq!(
            message(TypeId::NUMERIC, &[0]),
            "22023: NUMERIC precision 0 must be between 1 and 1000"
        );
        assert_eq!(
            message(TypeId::INT4, &[3]),
            "42601: type modifier is not allowed for type \"int4\""
        );
        assert_eq!(
            message(TypeId::VARCHAR, &[0]),
            "22023: length for type varchar must be at least 1"
        );
    }

    #[test]
    fn names_are_found_in_both_spellings() {
        for ty in TypeId::ALL {
            assert_eq!(TypeId::from_name(ty.name()), Some(ty));
            assert_eq!(TypeId::from_sql_name(ty.sql_name()), Some(ty));
            assert_eq!(TypeId::from_oid(ty.0), Some(ty));
        }
        assert_eq!(TypeId::from_sql_name("Character  VARYING"), Some(TypeId::VARCHAR));
        assert_eq!(TypeId::from_oid(600), None);
    }

    #[test]
    fn the_oid_distinguishes_a_user_type_from_its_array_type() {
        let (ty, array) = (TypeId(FIRST_USER_OID), TypeId(FIRST_USER_OID + 1));
        assert!(ty.is_enum() && !ty.is_array() && array.is_array() && !array.is_enum());
        assert_eq!((ty.array(), array.element()), (Some(array), Some(ty)));
        assert_eq!((ty.user_type(), array.user_type()), (Some(ty), Some(ty)));
        assert_eq!(array.format(NO_TYPMOD), "pg_type.\"16384\"[]");
        assert_eq!(TypeId::ANYENUM.user_type(), None);
    }
}

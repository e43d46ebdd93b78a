//! Types by PostgreSQL's OIDs: names, lengths, categories, and what a modifier means.
//!
//! A modifier (typmod) is the `(10,2)` of `numeric(10,2)`, packed as PostgreSQL packs it, for it
//! travels in `RowDescription`: numeric `(precision << 16 | scale & 0x7ff) + 4`, varchar and character `n + 4`,
//! time and timestamps `p`, interval its fields and `p`. -1 is none.

mod additions;
mod arrays;
pub(crate) mod interval;

use std::fmt;

use phantom_base::{Error, Result, sqlstate};

pub use additions::Addition;
use interval::{interval_fields, interval_typmod, pack_interval};

/// The first OID of user-defined objects, as in PostgreSQL.
pub const FIRST_USER_OID: u32 = 16_384;

/// The bits that are set in the OID of a composite type. Objects are numbered below them.
const COMPOSITE_BITS: u32 = 3 << 29;
/// Of those, the bit that is set in the OID of a domain.
const DOMAIN_BIT: u32 = 1 << 30;

/// The modifier of a type without one.
pub const NO_TYPMOD: i32 = -1;

/// The pseudo-schema in which stored expressions name user-defined types by OID. Users cannot
/// create a schema with this prefix.
pub const KEPT_SCHEMA: &str = "pg_type";

/// The offset that PostgreSQL adds to lengths in type modifiers, historically the size of a header.
const HEADER: i32 = 4;
const NUMERIC_PRECISION_MAX: i32 = 1000;
const NUMERIC_SCALE_LIMIT: i32 = 1000;
/// The largest `n` in `varchar(n)` and `character(n)`.
pub(crate) const LENGTH_MAX: i32 = 10_485_760;
/// The most dimensions of a `vector`.
pub(crate) const VECTOR_DIMENSIONS_MAX: usize = 16_000;
/// The most dimensions of a `sparsevec`.
pub(crate) const SPARSE_DIMENSIONS_MAX: usize = 1_000_000_000;
const FRACTION_DIGITS_MAX: i32 = 6;

/// A type, by its OID in `pg_type`. Values have only the types listed here and user-defined ones.
/// A user's type has an even OID, and its array type the next one. High bits tell its kind.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TypeId(pub u32);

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

struct Facts {
    name: &'static str,
    sql_name: &'static str,
    length: i16,
    category: Category,
    preferred: bool,
}

impl TypeId {
    /// `boolean`
    pub const BOOL: Self = Self(16);
    /// `bytea`
    pub const BYTEA: Self = Self(17);
    /// `"char"`, one byte; not `character`.
    pub const CHAR: Self = Self(18);
    /// `name`: what `current_database()` returns.
    pub const NAME: Self = Self(19);
    /// `bigint`
    pub const INT8: Self = Self(20);
    /// `smallint`
    pub const INT2: Self = Self(21);
    /// `integer`
    pub const INT4: Self = Self(23);
    /// `regproc`: a function, by its OID.
    pub const REGPROC: Self = Self(24);
    /// `text`
    pub const TEXT: Self = Self(25);
    /// `oid`
    pub const OID: Self = Self(26);
    /// `json`: the text as it was written.
    pub const JSON: Self = Self(114);
    /// `real`
    pub const FLOAT4: Self = Self(700);
    /// `double precision`
    pub const FLOAT8: Self = Self(701);
    /// A literal whose type nothing has decided yet.
    pub const UNKNOWN: Self = Self(705);
    /// `character(n)`, padded with spaces.
    pub const BPCHAR: Self = Self(1042);
    /// `character varying`
    pub const VARCHAR: Self = Self(1043);
    /// `date`
    pub const DATE: Self = Self(1082);
    /// `time without time zone`
    pub const TIME: Self = Self(1083);
    /// `timestamp without time zone`
    pub const TIMESTAMP: Self = Self(1114);
    /// `timestamp with time zone`
    pub const TIMESTAMPTZ: Self = Self(1184);
    /// `interval`
    pub const INTERVAL: Self = Self(1186);
    /// `numeric`
    pub const NUMERIC: Self = Self(1700);
    /// `regprocedure`: a function with its argument types, by its OID.
    pub const REGPROCEDURE: Self = Self(2202);
    /// `regclass`: a relation, by its OID.
    pub const REGCLASS: Self = Self(2205);
    /// `regtype`: a type, by its OID.
    pub const REGTYPE: Self = Self(2206);
    /// `uuid`
    pub const UUID: Self = Self(2950);
    /// `pg_lsn`: a log position.
    pub const PG_LSN: Self = Self(3220);
    /// `jsonb`
    pub const JSONB: Self = Self(3802);
    /// `regnamespace`: a schema, by its OID.
    pub const REGNAMESPACE: Self = Self(4089);
    /// `regrole`: a role, by its OID.
    pub const REGROLE: Self = Self(4096);
    /// `vector`, of pgvector. It has no fixed OID in PostgreSQL, so clients look it up by name.
    pub const VECTOR: Self = Self(9400);
    /// `halfvec`, of pgvector.
    pub const HALFVEC: Self = Self(9402);
    /// `sparsevec`, of pgvector.
    pub const SPARSEVEC: Self = Self(9404);
    /// `void`: the result of a function that is called for its side effects. Its value is an empty
    /// text.
    pub const VOID: Self = Self(2278);
    /// `record`: a row value without a named type. No column has it, so it is not among `ALL`.
    pub const RECORD: Self = Self(2249);
    /// `record[]`
    pub const RECORD_ARRAY: Self = Self(2287);
    /// `"any"`: an argument of any type (`concat`). No value has it.
    pub const ANY: Self = Self(2276);

    /// `anyarray`. This and the next five are the polymorphic types.
    pub const ANYARRAY: Self = Self(2277);
    /// `anyelement`
    pub const ANYELEMENT: Self = Self(2283);
    /// `anynonarray`
    pub const ANYNONARRAY: Self = Self(2776);
    /// `anyenum`
    pub const ANYENUM: Self = Self(3500);
    /// `anycompatible`
    pub const ANYCOMPATIBLE: Self = Self(5077);
    /// `anycompatiblearray`
    pub const ANYCOMPATIBLEARRAY: Self = Self(5078);

    /// The pseudo-types that stand for other types. No value has one of these.
    pub const PSEUDO: [Self; 8] = [
        Self::ANY,
        Self::ANYARRAY,
        Self::ANYELEMENT,
        Self::ANYNONARRAY,
        Self::ANYENUM,
        Self::ANYRANGE,
        Self::ANYCOMPATIBLE,
        Self::ANYCOMPATIBLEARRAY,
    ];

    /// All types that values have.
    pub const ALL: [Self; Self::PLAIN.len() + Self::ARRAYS.len()] = {
        let mut all = [Self::BOOL; Self::PLAIN.len() + Self::ARRAYS.len()];
        let mut at = 0;
        while at < all.len() {
            let is_plain = at < Self::PLAIN.len();
            all[at] = if is_plain { Self::PLAIN[at] } else { Self::ARRAYS[at - Self::PLAIN.len()] };
            at += 1;
        }
        all
    };

    /// All value types except arrays.
    pub const PLAIN: [Self; 51] = [
        Self::BOOL,
        Self::BYTEA,
        Self::CHAR,
        Self::NAME,
        Self::INT8,
        Self::INT2,
        Self::INT4,
        Self::TEXT,
        Self::OID,
        Self::FLOAT4,
        Self::FLOAT8,
        Self::UNKNOWN,
        Self::BPCHAR,
        Self::VARCHAR,
        Self::DATE,
        Self::TIME,
        Self::TIMESTAMP,
        Self::TIMESTAMPTZ,
        Self::INTERVAL,
        Self::NUMERIC,
        Self::UUID,
        Self::JSON,
        Self::JSONB,
        Self::REGPROC,
        Self::REGCLASS,
        Self::REGTYPE,
        Self::REGNAMESPACE,
        Self::REGROLE,
        Self::VOID,
        Self::PG_LSN,
        Self::VECTOR,
        Self::REGPROCEDURE,
        Self::HALFVEC,
        Self::SPARSEVEC,
        Self::TSVECTOR,
        Self::TSQUERY,
        Self::REGCONFIG,
        Self::INET,
        Self::CIDR,
        Self::MACADDR,
        Self::BIT,
        Self::VARBIT,
        Self::JSONPATH,
        Self::CITEXT,
        Self::HSTORE,
        Self::INT4RANGE,
        Self::NUMRANGE,
        Self::TSRANGE,
        Self::TSTZRANGE,
        Self::DATERANGE,
        Self::INT8RANGE,
    ];

    const fn facts(self) -> Option<Facts> {
        use Category::{
            Array, Boolean, DateTime, Enum, Internal, Numeric, Pseudo, String, TimeSpan, Unknown,
            User,
        };
        let (name, sql_name, length, category, preferred) = match self {
            Self::BOOL => ("bool", "boolean", 1, Boolean, true),
            Self::BYTEA => ("bytea", "bytea", -1, User, false),
            Self::CHAR => ("char", "\"char\"", 1, Internal, false),
            Self::NAME => ("name", "name", 64, String, false),
            Self::INT8 => ("int8", "bigint", 8, Numeric, false),
            Self::INT2 => ("int2", "smallint", 2, Numeric, false),
            Self::INT4 => ("int4", "integer", 4, Numeric, false),
            Self::TEXT => ("text", "text", -1, String, true),
            Self::OID => ("oid", "oid", 4, Numeric, true),
            Self::FLOAT4 => ("float4", "real", 4, Numeric, false),
            Self::FLOAT8 => ("float8", "double precision", 8, Numeric, true),
            Self::UNKNOWN => ("unknown", "unknown", -2, Unknown, false),
            Self::BPCHAR => ("bpchar", "character", -1, String, false),
            Self::VARCHAR => ("varchar", "character varying", -1, String, false),
            Self::DATE => ("date", "date", 4, DateTime, false),
            Self::TIME => ("time", "time without time zone", 8, DateTime, false),
            Self::TIMESTAMP => ("timestamp", "timestamp without time zone", 8, DateTime, false),
            Self::TIMESTAMPTZ => ("timestamptz", "timestamp with time zone", 8, DateTime, true),
            Self::INTERVAL => ("interval", "interval", 16, TimeSpan, true),
            Self::NUMERIC => ("numeric", "numeric", -1, Numeric, false),
            Self::UUID => ("uuid", "uuid", 16, User, false),
            Self::PG_LSN => ("pg_lsn", "pg_lsn", 8, User, false),
            // It is preferred so that `vector_dims('[1]')` is not ambiguous among the three.
            Self::VECTOR => ("vector", "vector", -1, User, true),
            Self::HALFVEC => ("halfvec", "halfvec", -1, User, false),
            Self::SPARSEVEC => ("sparsevec", "sparsevec", -1, User, false),
            Self::JSON => ("json", "json", -1, User, false),
            Self::JSONB => ("jsonb", "jsonb", -1, User, false),
            Self::REGPROC => ("regproc", "regproc", 4, Numeric, false),
            Self::REGPROCEDURE => ("regprocedure", "regprocedure", 4, Numeric, false),
            Self::REGCLASS => ("regclass", "regclass", 4, Numeric, false),
            Self::REGTYPE => ("regtype", "regtype", 4, Numeric, false),
            Self::REGNAMESPACE => ("regnamespace", "regnamespace", 4, Numeric, false),
            Self::REGROLE => ("regrole", "regrole", 4, Numeric, false),
            Self::VOID => ("void", "void", 4, Pseudo, false),
            Self::ANY => ("any", "\"any\"", 4, Pseudo, false),
            Self::ANYARRAY => ("anyarray", "anyarray", -1, Pseudo, false),
            Self::ANYELEMENT => ("anyelement", "anyelement", 4, Pseudo, false),
            Self::ANYNONARRAY => ("anynonarray", "anynonarray", 4, Pseudo, false),
            Self::ANYENUM => ("anyenum", "anyenum", 4, Pseudo, false),
            Self::ANYCOMPATIBLE => ("anycompatible", "anycompatible", 4, Pseudo, false),
            Self::ANYCOMPATIBLEARRAY => {
                ("anycompatiblearray", "anycompatiblearray", -1, Pseudo, false)
            }
            // The names of user-defined types are in the catalog: see `CatalogView::type_name`.
            _ if self.is_domain() => return None,
            _ if self.is_row() => ("record", "record", -1, Category::Composite, false),
            _ if self.is_enum() => ("enum", "enum", 4, Enum, false),
            _ => match arrays::names(self) {
                Some((name, sql_name)) => (name, sql_name, -1, Array, false),
                None => return self.facts_of_addition(),
            },
        };
        Some(Facts { name, sql_name, length, category, preferred })
    }

    fn known(self) -> Facts {
        self.facts().unwrap_or_else(|| panic!("unknown type {}", self.0))
    }

    /// Whether this is a pseudo-type that stands for other types, so that no value has it.
    pub fn is_pseudo(self) -> bool {
        self.category() == Category::Pseudo && self != Self::VOID
    }

    /// The type with this OID, if it is one of ours.
    pub fn from_oid(oid: u32) -> Option<Self> {
        Some(Self::of_shown(oid)).filter(|ty| ty.facts().is_some())
    }

    /// The type with this `typname` (`int4`, not `integer`; the parser has mapped the latter).
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().chain(Self::PSEUDO).find(|ty| ty.known().name == name)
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
                .or_else(|| Self::ALL.into_iter().find(|ty| ty.known().sql_name == joined)),
        }
    }

    /// `pg_type.typname`.
    pub fn name(self) -> &'static str {
        self.known().name
    }

    /// The name in messages: `format_type(oid, NULL)`.
    pub fn sql_name(self) -> &'static str {
        self.known().sql_name
    }

    /// `pg_type.typlen`: bytes, or -1 where it varies (-2 for `unknown`).
    pub fn length(self) -> i16 {
        self.known().length
    }

    /// `pg_type.typcategory`.
    pub fn category(self) -> Category {
        self.known().category
    }

    /// Whether the type is the preferred one of its category.
    pub fn is_preferred(self) -> bool {
        self.known().preferred
    }

    /// Whether values of the type are text.
    pub fn is_text(self) -> bool {
        matches!(self, Self::TEXT | Self::VARCHAR | Self::NAME | Self::UNKNOWN | Self::VOID)
    }

    /// Whether values are numbers that print as names: OID alias types and enums.
    pub fn is_registered(self) -> bool {
        matches!(
            self,
            Self::REGPROC
                | Self::REGPROCEDURE
                | Self::REGCLASS
                | Self::REGTYPE
                | Self::REGNAMESPACE
                | Self::REGROLE
                | Self::REGCONFIG
        ) || self.is_enum()
    }

    /// Whether it is an enumerated type.
    pub const fn is_enum(self) -> bool {
        self.0 >= FIRST_USER_OID && self.0 & (COMPOSITE_BITS | 1) == 0
    }

    /// Whether it is a composite type that a user has defined.
    pub const fn is_composite(self) -> bool {
        self.0 & (COMPOSITE_BITS | 1) == COMPOSITE_BITS
    }

    /// Whether it is a domain or the array of one. No value has such a type: a domain's have its base type.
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
    pub const fn enumeration(self) -> Option<Self> {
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

    /// Whether the type accepts type modifiers.
    pub fn has_modifiers(self) -> bool {
        matches!(
            self.element().unwrap_or(self),
            Self::NUMERIC
                | Self::VARCHAR
                | Self::BPCHAR
                | Self::TIME
                | Self::TIMESTAMP
                | Self::TIMESTAMPTZ
                | Self::INTERVAL
                | Self::VECTOR
                | Self::HALFVEC
                | Self::SPARSEVEC
                | Self::BIT
                | Self::VARBIT
        )
    }

    /// Whether this is `real` or `double precision`.
    pub fn is_float(self) -> bool {
        matches!(self, Self::FLOAT4 | Self::FLOAT8)
    }

    /// The name with its modifier: `format_type(oid, typmod)`. A user-defined type is named by OID,
    /// as in stored expressions (`CatalogView::named`).
    pub fn format(self, typmod: i32) -> String {
        if let Some(of) = self.enumeration() {
            let array = if self.is_array() { "[]" } else { "" };
            return format!("{KEPT_SCHEMA}.\"{}\"{array}", of.0);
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
            Self::NUMERIC => match numeric_typmod(typmod) {
                Some((precision, scale)) => format!("numeric({precision},{scale})"),
                None => "numeric".to_owned(),
            },
            Self::VARCHAR if typmod > HEADER => format!("character varying({})", typmod - HEADER),
            Self::BPCHAR if typmod > HEADER => format!("character({})", typmod - HEADER),
            Self::TIMESTAMPTZ => format!("timestamp({typmod}) with time zone"),
            Self::TIMESTAMP => format!("timestamp({typmod}) without time zone"),
            Self::TIME => format!("time({typmod}) without time zone"),
            Self::INTERVAL => format_interval(typmod),
            _ if self.has_vectors() || self.is_bits() => format!("{}({typmod})", self.sql_name()),
            _ => self.sql_name().to_owned(),
        }
    }

    /// Packs the modifiers that were written behind a type's name. Fails with 22023 when one is out
    /// of range, 42601 when the type takes none.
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
            (Self::TIMESTAMPTZ | Self::TIMESTAMP | Self::TIME, &[digits]) if digits < 0 => {
                let (name, zone) = match self {
                    Self::TIMESTAMPTZ => ("TIMESTAMP", " WITH TIME ZONE"),
                    Self::TIMESTAMP => ("TIMESTAMP", ""),
                    _ => ("TIME", ""),
                };
                Err(invalid(format!("{name}({digits}){zone} precision must not be negative")))
            }
            // PostgreSQL warns and uses 6. This code cannot emit a warning.
            (Self::TIMESTAMPTZ | Self::TIMESTAMP | Self::TIME, &[digits]) => {
                Ok(digits.min(FRACTION_DIGITS_MAX))
            }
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
        match self.facts() {
            Some(facts) if self.0 < FIRST_USER_OID => f.write_str(facts.name),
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
    Ok((precision << 16 | scale & 0x7ff) + HEADER)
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

/// The precision and scale of a `numeric` modifier; `None` if there is no modifier.
pub(crate) fn numeric_typmod(typmod: i32) -> Option<(i32, i32)> {
    if typmod < HEADER {
        return None;
    }
    let packed = typmod - HEADER;
    // The scale is 11 bits with a sign.
    Some(((packed >> 16) & 0xffff, ((packed & 0x7ff) ^ 1024) - 1024))
}

/// The length of a `varchar` or `character` modifier; `None` if there is no modifier.
pub(crate) fn varchar_typmod(typmod: i32) -> Option<usize> {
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
        assert_eq!((ty.enumeration(), array.enumeration()), (Some(ty), Some(ty)));
        assert_eq!(array.format(NO_TYPMOD), "pg_type.\"16384\"[]");
        assert_eq!(TypeId::ANYENUM.enumeration(), None);
    }
}

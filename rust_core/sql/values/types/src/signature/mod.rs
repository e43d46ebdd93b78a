//! The signatures of built-in functions, aggregates and window functions.
//!
//! A definition (`Builtin`) names one of PostgreSQL's functions as `name(type, ..)`, and gets the
//! rest of its `Signature` from `pg_proc`. A function that PostgreSQL lacks, or declares otherwise,
//! has an OID and a whole declaration instead, in the syntax that `parse` describes.

mod parse;
pub(crate) mod support;

use std::sync::LazyLock;

use phantom_base::release::ReleaseLevel;

use crate::{TypeId, postgres};

/// The first OID of procedures that PostgreSQL lacks. PostgreSQL reserves this range for
/// development and never assigns it.
pub const FIRST_PHANTOM_OID: u32 = 9000;

/// The first OID that PostgreSQL assigns in initdb. Ours are below it.
pub const FIRST_INITDB_OID: u32 = 10_000;

/// A procedure's volatility: what its result depends on besides its arguments.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Volatility {
    /// Nothing: a call with constant arguments may be folded.
    Immutable,
    /// The statement's settings and time.
    Stable,
    /// Anything; it is called once for each row.
    Volatile,
}

/// `prokind` and `proretset`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FunctionKind {
    /// It returns one value.
    Scalar,
    /// It returns rows.
    Set,
    /// An aggregate.
    Aggregate,
    /// A window function.
    Window,
}

/// The properties of an input parameter, apart from its type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Parameter<'a> {
    /// Its name, if it has one.
    pub name: Option<&'a str>,
    /// Its default, as SQL.
    pub default: Option<&'a str>,
    /// Whether it takes all remaining arguments.
    pub is_variadic: bool,
}

/// A row of `pg_proc`, with the properties that the definition adds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Signature {
    /// `oid`
    pub oid: u32,
    /// `proname`; empty if only the binder calls the function.
    pub name: &'static str,
    /// The kind of function.
    pub kind: FunctionKind,
    /// `proargtypes`
    pub args: &'static [TypeId],
    /// One parameter for each of `args`.
    pub parameters: &'static [Parameter<'static>],
    /// `prorettype`
    pub ret: TypeId,
    /// The result columns of a set-returning function. An unnamed column takes the function's name.
    /// If there are none, the call defines them with two extra arguments each: name and type modifier.
    pub columns: &'static [(&'static str, TypeId)],
    /// `proisstrict`: a NULL argument gives NULL, or no rows, without a call.
    pub strict: bool,
    /// `provolatile`
    pub volatility: Volatility,
    /// The properties that `pg_proc` lacks.
    pub properties: Properties,
}

/// The properties of a function that `pg_proc` lacks. `Builtin` has a method to set each.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(clippy::struct_excessive_bools, reason = "independent columns of a table")]
pub struct Properties {
    /// The release level that it needs, apart from those of its types.
    pub since: ReleaseLevel,
    /// Whether it belongs to an extension, which PostgreSQL installs in the schema `public`.
    pub is_of_extension: bool,
    /// Whether it reads the catalog.
    pub reads_catalog: bool,
    /// If it needs a collation, the operation's name in the error for conflicting ones.
    pub collated: Option<&'static str>,
    /// The OID of its variant for collations that fold only ASCII letters.
    pub ascii_variant: Option<u32>,
    /// The same for ICU collations, which may map a letter to several, or by its neighbours.
    pub icu_variant: Option<u32>,
    /// Whether a vector index can return rows in the order of its result.
    pub is_distance: bool,
    /// Whether `VARIADIC NULL` passes no values, instead of making the result NULL.
    pub ignores_null_array: bool,
    /// Whether any user's routine that can take a call is preferred. PostgreSQL 15 leaves the name free,
    /// so schemas may define it.
    pub is_yielding: bool,
}

impl Properties {
    const NONE: Self = Self {
        since: ReleaseLevel(0),
        is_of_extension: false,
        reads_catalog: false,
        collated: None,
        ascii_variant: None,
        icu_variant: None,
        is_distance: false,
        ignores_null_array: false,
        is_yielding: false,
    };
}

impl Signature {
    /// The function's schema.
    pub fn schema(&self) -> &'static str {
        if self.name.starts_with("_pg_") { "information_schema" } else { "pg_catalog" }
    }

    /// Whether PostgreSQL has the function without an extension.
    pub fn is_of_postgres(&self) -> bool {
        !(FIRST_PHANTOM_OID..FIRST_INITDB_OID).contains(&self.oid)
    }

    /// The declared type of its VARIADIC parameter.
    pub fn variadic(&self) -> Option<TypeId> {
        self.args
            .last()
            .copied()
            .filter(|_| self.parameters.iter().any(|parameter| parameter.is_variadic))
    }

    /// Whether a bound call may have several values for the last parameter. For a VARIADIC
    /// parameter of an array type, the binder builds one array instead.
    pub fn repeats_last(&self) -> bool {
        self.variadic().is_some_and(|ty| !ty.is_array())
    }

    /// The feature word that a node needs to run the function.
    pub fn required_features(&self) -> u64 {
        let columns = self.columns.iter().map(|(_, ty)| ty);
        let result = (self.kind != FunctionKind::Set).then_some(&self.ret);
        let types = self.args.iter().chain(columns).chain(result);
        types.fold(self.properties.since.bits(), |bits, ty| bits | ty.required_features())
    }
}

/// All of PostgreSQL's functions, sorted by name.
pub(crate) static POSTGRES_FUNCTIONS: LazyLock<Vec<Signature>> = LazyLock::new(|| {
    let parse = |line: &'static str| {
        let (oid, declaration) = line.split_once(' ')?;
        parse::declaration(oid.parse().ok()?, declaration)
    };
    let lines = postgres::PG_PROC.lines();
    lines.map(|line| parse(line).unwrap_or_else(|| panic!("invalid function {line}"))).collect()
});

/// The signatures with a name, of a list that is sorted by name.
pub fn named<'a>(sorted: &'a [Signature], name: &str) -> &'a [Signature] {
    let rest = &sorted[sorted.partition_point(|signature| signature.name < name)..];
    &rest[..rest.partition_point(|signature| signature.name == name)]
}

/// PostgreSQL's functions of a name, whether or not they are supported.
pub fn postgres_overloads(name: &str) -> &'static [Signature] {
    named(&POSTGRES_FUNCTIONS, name)
}

/// The definition of a built-in function, aggregate or window function.
#[derive(Clone, Copy, Debug)]
#[must_use]
pub struct Builtin<B> {
    text: &'static str,
    oid: Option<u32>,
    properties: Properties,
    /// The implementation.
    pub body: B,
}

/// Registers an implementation under a signature such as `max(int4)`.
pub const fn builtin<B>(signature: &'static str, body: B) -> Builtin<B> {
    Builtin { text: signature, oid: None, properties: Properties::NONE, body }
}

impl<B> Builtin<B> {
    /// Gives the function an OID. Its signature is then a whole declaration.
    pub const fn oid(mut self, oid: u32) -> Self {
        self.oid = Some(oid);
        self
    }

    /// Like `oid`, for a function of an extension.
    pub const fn extension_oid(mut self, oid: u32) -> Self {
        self.properties.is_of_extension = true;
        self.oid(oid)
    }

    /// Refuses calls until all nodes have a release level.
    pub const fn since(mut self, level: ReleaseLevel) -> Self {
        self.properties.since = level;
        self
    }

    /// See `Properties::reads_catalog`.
    pub const fn reads_catalog(mut self) -> Self {
        self.properties.reads_catalog = true;
        self
    }

    /// See `Properties::collated`.
    pub const fn collated(mut self, operation: &'static str) -> Self {
        self.properties.collated = Some(operation);
        self
    }

    /// See `Properties::icu_variant`.
    pub const fn icu_variant(mut self, oid: u32) -> Self {
        self.properties.icu_variant = Some(oid);
        self
    }

    /// See `Properties::ascii_variant`.
    pub const fn ascii_variant(mut self, oid: u32) -> Self {
        self.properties.ascii_variant = Some(oid);
        self
    }

    /// See `Properties::is_distance`.
    pub const fn distance(mut self) -> Self {
        self.properties.is_distance = true;
        self
    }

    /// See `Properties::ignores_null_array`.
    pub const fn ignores_null_array(mut self) -> Self {
        self.properties.ignores_null_array = true;
        self
    }

    /// See `Properties::is_yielding`.
    pub const fn yielding(mut self) -> Self {
        self.properties.is_yielding = true;
        self
    }

    /// The whole signature. Call this once, because a declaration's lists are never freed.
    pub fn resolve(&self) -> Signature {
        let found = match self.oid {
            Some(oid) => parse::declaration(oid, self.text),
            None => parse::reference(self.text).and_then(|(name, types)| {
                postgres_overloads(name).iter().find(|overload| overload.args == types).copied()
            }),
        };
        let found = found.unwrap_or_else(|| panic!("unknown or invalid signature {}", self.text));
        Signature { properties: self.properties, ..found }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_function_needs_the_level_that_brought_it() {
        let function = builtin("abs(int4)", ());
        assert_eq!(function.resolve().required_features(), 0);
        let needed = function.since(ReleaseLevel::CURRENT).resolve().required_features();
        assert_eq!(ReleaseLevel::of(needed), ReleaseLevel::CURRENT);
    }
}

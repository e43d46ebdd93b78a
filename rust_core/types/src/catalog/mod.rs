//! The built-in operators, casts and procedures, under PostgreSQL's OIDs.
//!
//! The binder resolves names, overloads and coercions over these tables as PostgreSQL does over
//! `pg_operator`, `pg_cast` and `pg_proc`; a bound expression then holds a procedure's OID. The
//! binder reports 0A000 for PostgreSQL entries that these tables lack.

/// Merges lists that are sorted by OID into one sorted list, at compile time.
macro_rules! merged {
    ($row:ty, [$($part:expr),+ $(,)?]) => {{
        const PARTS: &[&[$row]] = &[$($part),+];
        const COUNT: usize = 0 $(+ $part.len())+;
        const ALL: [$row; COUNT] = {
            let mut all = [PARTS[0][0]; COUNT];
            let mut taken = [0; PARTS.len()];
            let mut at = 0;
            while at < COUNT {
                let (mut least, mut part) = (u32::MAX, 0);
                let mut other = 0;
                while other < PARTS.len() {
                    let next = taken[other];
                    if next < PARTS[other].len() && PARTS[other][next].oid < least {
                        (least, part) = (PARTS[other][next].oid, other);
                    }
                    other += 1;
                }
                all[at] = PARTS[part][taken[part]];
                taken[part] += 1;
                at += 1;
            }
            all
        };
        &ALL
    }};
}

mod array_casts;
mod casts;
mod catalog_view;
mod introspection;
mod operators;
mod polymorphic;
mod procedures;
mod sets;

use phantom_base::Result;

use crate::{Addition, Argument, Column, Datum, EvalContext, Kernel, Selection, TypeId};

pub use casts::CASTS;
pub use operators::OPERATORS;
pub use polymorphic::{Meaning, is_polymorphic};
pub use procedures::{PROCEDURES, asks_catalog};
pub use sets::{PACKED_ROWS, SET_PROCEDURES, SetProcedure, set_procedure, set_procedures_named};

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

/// A row of `pg_proc`.
#[derive(Clone, Copy, Debug)]
pub struct Procedure {
    /// `oid`
    pub oid: u32,
    /// `proname`
    pub name: &'static str,
    /// `proargtypes`. The last type of a variadic procedure may repeat one or more times.
    pub args: &'static [TypeId],
    /// `provariadic`
    pub variadic: Option<TypeId>,
    /// `prorettype`
    pub ret: TypeId,
    /// `proisstrict`: NULL in, NULL out, without a call.
    pub strict: bool,
    /// `provolatile`
    pub volatility: Volatility,
    /// The implementation.
    pub kernel: Kernel,
}

impl Procedure {
    /// Evaluates the procedure for one row.
    pub fn call(&self, arguments: &[Datum], cx: &EvalContext) -> Result<Datum> {
        self.call_as(self.ret, arguments, cx)
    }

    /// Like `call`, with a polymorphic result type resolved to `returns`.
    #[inline]
    pub fn call_as(&self, returns: TypeId, arguments: &[Datum], cx: &EvalContext) -> Result<Datum> {
        self.kernel.call((self.strict, returns), arguments, cx)
    }

    /// Evaluates the selected rows. The result has type `ret` and the length of the batch.
    pub fn evaluate(
        &self,
        arguments: &[Argument<'_>],
        selection: Selection<'_>,
        cx: &EvalContext,
    ) -> Result<Column> {
        self.evaluate_as(self.ret, arguments, selection, cx)
    }

    /// Like `evaluate`, with a polymorphic result type resolved to `returns`.
    pub fn evaluate_as(
        &self,
        returns: TypeId,
        arguments: &[Argument<'_>],
        selection: Selection<'_>,
        cx: &EvalContext,
    ) -> Result<Column> {
        self.kernel.evaluate((self.strict, returns), arguments, selection, cx)
    }
}

/// A row of `pg_operator`.
#[derive(Clone, Copy, Debug)]
pub struct Operator {
    /// `oid`
    pub oid: u32,
    /// `oprname`
    pub name: &'static str,
    /// `oprleft`; a prefix operator has none.
    pub left: Option<TypeId>,
    /// `oprright`
    pub right: TypeId,
    /// `oprresult`
    pub ret: TypeId,
    /// `oprcode`, a procedure's OID
    pub procedure: u32,
    /// `oprcom`: the operator with its sides swapped, or 0.
    pub commutator: u32,
    /// `oprnegate`: the operator with the opposite result, or 0.
    pub negator: u32,
}

/// The contexts in which a cast applies automatically.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum CastContext {
    /// Anywhere.
    Implicit,
    /// Where a value is assigned to a column.
    Assignment,
    /// Nowhere: only as `CAST` or `::`.
    Explicit,
}

/// How a cast is done.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CastHow {
    /// The value stays as it is.
    Binary,
    /// Calls this procedure with the value. A cast from a type to itself also passes the type
    /// modifier and whether the cast is explicit.
    Function(u32),
}

/// A row of `pg_cast`. Casts through text are not rows: PostgreSQL allows them from any type to a
/// string type (assignment) and back (explicit), see `in_out_cast`.
#[derive(Clone, Copy, Debug)]
pub struct CastRow {
    /// `castsource`
    pub source: TypeId,
    /// `casttarget`; equal to the source for a cast that applies a modifier.
    pub target: TypeId,
    /// `castcontext`
    pub context: CastContext,
    /// `castmethod` and `castfunc`
    pub how: CastHow,
}

/// The procedure with this OID.
#[inline]
pub fn procedure(oid: u32) -> Option<&'static Procedure> {
    // Evaluation for one row looks up every call, so a search would cost more than most kernels.
    static POSITIONS: [u16; crate::type_id::FIRST_USER_OID as usize] = {
        let (mut positions, mut at) = ([u16::MAX; _], 0);
        while at < PROCEDURES.len() {
            positions[PROCEDURES[at].oid as usize] = at as u16;
            at += 1;
        }
        positions
    };
    PROCEDURES.get(usize::from(*POSITIONS.get(oid as usize)?))
}

/// The first OID of procedures that PostgreSQL lacks. PostgreSQL reserves this range for
/// development and never assigns it.
pub const FIRST_OF_OURS: u32 = 9000;
/// The function that builds `json` from a row's field names and values.
pub const ROW_TO_JSON: u32 = 9100;
/// `ROW(..)`: an `oid[]` of the fields' types, a `text[]` of their names or NULL, then their values.
pub const MAKE_ROW: u32 = 9150;
/// `(row).field`: the row, the field's index, and its name.
pub const ROW_FIELD: u32 = 9151;
/// The cast of a composite value to `record`: the value, and a `text[]` of its fields' names.
pub const ROW_TO_RECORD: u32 = 9152;
/// `IS NULL` of a row value if the second argument is true, and otherwise `IS NOT NULL`.
pub const ROW_NULL_TEST: u32 = 9153;
/// A cast to a domain: the value, the domain's OID, and what its constraints need.
pub const DOMAIN_CAST: u32 = 9154;
/// Checks a column's value against a domain's constraints, and returns true.
pub const DOMAIN_TEST: u32 = 9155;
/// `phantom.lock_token()`
pub const LOCK_TOKEN: u32 = 9304;
/// `doc['key'][0]`: the `jsonb`, then the subscripts.
pub const JSONB_SUBSCRIPT: u32 = 9700;
/// `SET doc['key'] = value`: the `jsonb`, the value, then the subscripts.
pub const ASSIGN_JSONB: u32 = 9701;
/// `array_append`, which is also `array || element`.
pub const ARRAY_APPEND: u32 = 378;
/// `SET a[i] = value`: the array, the value, then the subscripts.
pub const ASSIGN_ELEMENT: u32 = 9702;
/// `SET a[i:j] = values`: the array, the values, a bitmask of the bounds that are given, then all
/// bounds.
pub const ASSIGN_SLICE: u32 = 9703;
/// `pg_export_snapshot()`
pub const EXPORT_SNAPSHOT: u32 = 3809;
/// `phantom.import_snapshot(text)`, which implements SET TRANSACTION SNAPSHOT.
pub const IMPORT_SNAPSHOT: u32 = 9704;

/// The filter of TABLESAMPLE: the percentage, a seed, then values that identify the row.
pub const IS_SAMPLED: u32 = 9720;
/// Packs any values into a `bytea`, so that a scalar subquery can return a row.
pub const PACK_ROW: u32 = 9721;
/// A value of a packed row, by its position from 0.
pub const UNPACK_ROW: u32 = 9722;
/// Marks the condition of row security, which runs before all others. A second argument ties it to its table.
pub const POLICY: u32 = 9740;
/// True if its condition is; otherwise fails with the SQLSTATE and the message that follow.
pub const REQUIRE: u32 = 9741;
/// The partition of a key, from the sorted starts of spans, their owners, and the key's values.
pub const PARTITION_OF: u32 = 9742;
/// Whether some spans, given by their edges, hold a key whose first value satisfies an operator with a value.
pub const PARTITION_MATCHES: u32 = 9743;
/// The remainder of a hash partition key, from the modulus and the key's values.
pub const PARTITION_HASH: u32 = 9744;

/// The cast from `cidr` to `inet`, which leaves the key of a value as it is.
pub const CIDR_TO_INET: u32 = 9860;
/// `set_limit(real)`, of `pg_trgm`.
pub const SET_LIMIT: u32 = 9590;

/// `SET store['key'] = value`: the `hstore`, the value, and the key.
pub const ASSIGN_HSTORE: u32 = 9660;
/// `json_populate_record` with the fields of its row as columns.
pub const POPULATE_ROW: u32 = 9680;
/// `json_populate_recordset` with the fields of its rows as columns.
pub const POPULATE_ROWS: u32 = 9681;

/// The addition that a procedure belongs to, unless its types already show that.
pub fn addition_of(oid: u32) -> Option<Addition> {
    match oid {
        9575..=SET_LIMIT => Some(Addition::Inverted),
        3209 | 3475 | 3960 | 3961 | 9670..=POPULATE_ROWS => Some(Addition::RangesAndPaths),
        3716 | 3760 => Some(Addition::TextSearch),
        2256..=2261 | 3163 | 3808 | 6197 => Some(Addition::Routines),
        9442..=9446 => Some(Addition::SearchTypes),
        LOCK_TOKEN => Some(Addition::RowKeys),
        3298 | 3299 | POLICY | REQUIRE => Some(Addition::RowSecurity),
        3408 | 3423 | 3424 | PARTITION_OF..=PARTITION_HASH => Some(Addition::Partitions),
        MAKE_ROW..=DOMAIN_TEST => Some(Addition::UserTypes),
        _ => None,
    }
}

/// Whether a type, procedure or operator belongs to an extension that PostgreSQL installs in the schema `public`.
pub fn is_of_extension(oid: u32) -> bool {
    matches!(oid, 9400..9600 | 9610..=POPULATE_ROWS)
}

/// The variant of a procedure for collations that fold only ASCII letters; `None` if case folding
/// does not affect it. PostgreSQL instead passes the collation to a single procedure.
pub fn of_ascii(oid: u32) -> Option<u32> {
    match oid {
        870 => Some(9001),
        871 => Some(9002),
        1633 => Some(9003),
        1634 => Some(9004),
        _ => None,
    }
}

/// The procedures of this name.
pub fn procedures_named(name: &str) -> impl Iterator<Item = &'static Procedure> {
    PROCEDURES.iter().filter(move |procedure| procedure.name == name)
}

/// The operator with this OID.
pub fn operator(oid: u32) -> Option<&'static Operator> {
    OPERATORS.binary_search_by_key(&oid, |operator| operator.oid).ok().map(|at| &OPERATORS[at])
}

/// The operators of this name.
pub fn operators_named(name: &str) -> impl Iterator<Item = &'static Operator> {
    OPERATORS.iter().filter(move |operator| operator.name == name)
}

/// The cast from `source` to `target`. If they are equal, the cast that applies a type modifier.
pub fn cast(source: TypeId, target: TypeId) -> Option<&'static CastRow> {
    CASTS.iter().find(|cast| (cast.source, cast.target) == (source, target))
}

/// The context in which an I/O conversion (`format::write_text`, then `format::read_text`) casts
/// `source` to `target`. Applies if `cast` finds nothing.
pub fn in_out_cast(source: TypeId, target: TypeId) -> Option<CastContext> {
    use crate::Category::{Pseudo, String};
    match (source.category(), target.category()) {
        (Pseudo, String) if source == TypeId::VOID => Some(CastContext::Assignment),
        (Pseudo, _) | (_, Pseudo) => None,
        (_, String) => Some(CastContext::Assignment),
        (String, _) => Some(CastContext::Explicit),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_are_found_by_oid_and_name() {
        assert!(PROCEDURES.is_sorted_by(|a, b| a.oid < b.oid));
        assert!(OPERATORS.is_sorted_by(|a, b| a.oid < b.oid));
        for row in PROCEDURES {
            assert_eq!(procedure(row.oid).map(|found| found.oid), Some(row.oid));
            assert!(procedures_named(row.name).any(|found| found.oid == row.oid));
            let twin = of_ascii(row.oid).map(|oid| procedure(oid).expect("a row"));
            assert!(twin.is_none_or(|twin| (twin.args, twin.ret) == (row.args, row.ret)));
        }
        assert!(procedure(1).is_none() && operator(1).is_none());
    }

    #[test]
    fn operators_are_procedures_of_their_types() {
        for row in OPERATORS {
            let code = procedure(row.procedure).unwrap();
            let sides: Vec<TypeId> = row.left.into_iter().chain([row.right]).collect();
            assert_eq!((code.args, code.ret), (&sides[..], row.ret), "operator {}", row.oid);
            assert!(operators_named(row.name).any(|found| found.oid == row.oid));
            for other in [row.commutator, row.negator] {
                assert!(other == 0 || operator(other).is_some(), "operator {}", row.oid);
            }
        }
    }

    #[test]
    fn casts_are_procedures_from_source_to_target() {
        for row in CASTS {
            assert!(cast(row.source, row.target).is_some());
            if let CastHow::Function(oid) = row.how {
                let code = procedure(oid).unwrap();
                // A function of text takes varchar too.
                let taken = code.args[0];
                let fits = |of: TypeId, ty: TypeId| {
                    of == ty || of.is_text() && ty.is_text() || of.is_pseudo()
                };
                assert!(fits(taken, row.source) && fits(code.ret, row.target), "{row:?}");
            }
        }
        assert_eq!(in_out_cast(TypeId::DATE, TypeId::TEXT), Some(CastContext::Assignment));
        assert_eq!(in_out_cast(TypeId::TEXT, TypeId::INT4), Some(CastContext::Explicit));
        assert_eq!(in_out_cast(TypeId::DATE, TypeId::INT4), None);
    }
}

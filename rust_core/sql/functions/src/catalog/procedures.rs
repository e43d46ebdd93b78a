//! The supported part of `pg_proc`, collected from the definitions on first use.

use std::sync::LazyLock;

use phantom_base::Result;
use phantom_types::signature::{FunctionKind, Signature};
use phantom_types::{Column, Datum, EvalContext, FIRST_USER_OID, Selection, TypeId, signature};

use super::{array_casts, introspection, variadic};
use crate::builtins::definition::Body;
use crate::builtins::sets::RowsFn;
use crate::{Argument, Implemented, Kernel, builtins, packed_rows};

/// A scalar function with its kernel.
pub type Procedure = Implemented<Kernel>;

/// A set-returning function.
pub type SetProcedure = Implemented<RowsFn>;

impl Procedure {
    /// Evaluates the procedure for one row.
    pub fn call(&self, arguments: &[Datum], cx: &EvalContext) -> Result<Datum> {
        self.call_as(self.ret, arguments, cx)
    }

    /// Like `call`, with a polymorphic result type resolved to `returns`.
    #[inline]
    pub fn call_as(&self, returns: TypeId, arguments: &[Datum], cx: &EvalContext) -> Result<Datum> {
        self.function.call((self.strict, returns), arguments, cx)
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
        self.function.evaluate((self.strict, returns), arguments, selection, cx)
    }
}

/// All functions, sorted by OID.
static ALL: LazyLock<Vec<Implemented<Body>>> = LazyLock::new(|| {
    let others = [
        array_casts::FUNCTIONS,
        introspection::FUNCTIONS,
        packed_rows::FUNCTIONS,
        variadic::FUNCTIONS,
    ];
    let all = Implemented::table(&[builtins::MODULES, &others].concat().concat());
    for row in &all {
        let fits = match row.function {
            Body::Kernel(kernel) => row.kind == FunctionKind::Scalar && kernel.fits(row),
            Body::Sql(_) => row.kind == FunctionKind::Scalar,
            Body::Rows(_) => row.kind == FunctionKind::Set,
        };
        assert!(fits, "the body of function {} ({}) does not fit its signature", row.oid, row.name);
    }
    all
});

/// The scalar functions that have kernels, sorted by OID.
pub static PROCEDURES: LazyLock<Vec<Procedure>> = LazyLock::new(|| {
    let with_kernel = |row: &Implemented<Body>| match row.function {
        Body::Kernel(function) => Some(Procedure { signature: row.signature, function }),
        _ => None,
    };
    ALL.iter().filter_map(with_kernel).collect()
});

/// The procedure with this OID.
#[inline]
pub fn procedure(oid: u32) -> Option<&'static Procedure> {
    // Row-by-row evaluation looks up the procedure on every call, and a binary search would cost more than
    // most kernels.
    static BY_OID: LazyLock<Vec<Option<&Procedure>>> = LazyLock::new(|| {
        let mut by_oid = vec![None; FIRST_USER_OID as usize];
        for row in PROCEDURES.iter() {
            by_oid[row.oid as usize] = Some(row);
        }
        by_oid
    });
    *BY_OID.get(oid as usize)?
}

fn find(oid: u32) -> Option<&'static Implemented<Body>> {
    ALL.binary_search_by_key(&oid, |row| row.oid).ok().map(|at| &ALL[at])
}

/// The set-returning function with this OID.
pub fn set_procedure(oid: u32) -> Option<&'static SetProcedure> {
    static SETS: LazyLock<Vec<SetProcedure>> = LazyLock::new(|| {
        let with_rows = |row: &Implemented<Body>| match row.function {
            Body::Rows(function) => Some(SetProcedure { signature: row.signature, function }),
            _ => None,
        };
        ALL.iter().filter_map(with_rows).collect()
    });
    SETS.binary_search_by_key(&oid, |row| row.oid).ok().map(|at| &SETS[at])
}

/// The expression of a function that is defined in SQL.
pub fn sql_body(oid: u32) -> Option<&'static str> {
    if let Body::Sql(expression) = find(oid)?.function { Some(expression) } else { None }
}

/// The scalar or set-returning function with this OID.
pub fn signature(oid: u32) -> Option<&'static Signature> {
    find(oid).map(|row| &row.signature)
}

/// All scalar and set-returning functions, sorted by OID.
pub fn signatures() -> impl Iterator<Item = &'static Signature> {
    ALL.iter().map(|row| &row.signature)
}

fn named(name: &str) -> &'static [Signature] {
    static BY_NAME: LazyLock<Vec<Signature>> = LazyLock::new(|| {
        let mut all: Vec<Signature> = signatures().copied().collect();
        all.sort_by_key(|row| row.name);
        all
    });
    signature::named(&BY_NAME, name)
}

/// The scalar functions of this name.
pub fn procedures_named(name: &str) -> impl Iterator<Item = &'static Signature> + use<> {
    named(name).iter().filter(|row| row.kind == FunctionKind::Scalar)
}

/// The set-returning functions of this name.
pub fn set_procedures_named(name: &str) -> impl Iterator<Item = &'static Signature> + use<> {
    named(name).iter().filter(|row| row.kind == FunctionKind::Set)
}

/// Whether a function reads the catalog.
pub fn asks_catalog(oid: u32) -> bool {
    signature(oid).is_some_and(|row| row.properties.reads_catalog)
}

/// Whether a function belongs to an extension.
pub fn is_of_extension(oid: u32) -> bool {
    signature(oid).is_some_and(|row| row.properties.is_of_extension)
}

/// The variant of a procedure for collations that fold only ASCII letters; `None` if case folding
/// does not affect it. PostgreSQL instead passes the collation to a single procedure.
pub fn of_ascii(oid: u32) -> Option<u32> {
    procedure(oid)?.properties.ascii_variant
}

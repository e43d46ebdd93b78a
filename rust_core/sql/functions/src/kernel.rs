//! Kernels, which evaluate a procedure for one row or a whole batch.
//!
//! A strict procedure's kernel never sees NULL. No kernel sees a row outside the selection, so only
//! selected rows can raise errors.

use phantom_base::Result;

use phantom_types::signature::Signature;
use phantom_types::{Column, Datum, EvalContext, Selection, TypeId};

/// The fixed cost of a call, in steps.
const CALL_STEPS: usize = 32;
/// Produced values are charged to the meter in chunks of this many bytes.
pub(crate) const GROWN_BYTES: usize = 64 << 10;

/// An argument of a kernel over a batch.
#[derive(Clone, Copy, Debug)]
pub enum Argument<'a> {
    /// One value per row.
    Column(&'a Column),
    /// The same value for all rows.
    Constant(&'a Datum),
}

impl Argument<'_> {
    /// The value of a row.
    pub fn datum(&self, row: usize) -> Datum {
        match self {
            Self::Column(column) => column.datum(row),
            Self::Constant(datum) => (*datum).clone(),
        }
    }

    /// Whether the value of a row is NULL.
    pub fn is_null(&self, row: usize) -> bool {
        match self {
            Self::Column(column) => column.is_null(row),
            Self::Constant(datum) => datum.is_null(),
        }
    }
}

/// Evaluates one row.
pub type ScalarFn = fn(&[Datum], &EvalContext) -> Result<Datum>;

/// Evaluates one row of a procedure whose result type depends on the call. The type is passed in.
pub type TypedFn = fn(TypeId, &[Datum], &EvalContext) -> Result<Datum>;

/// Evaluates the selected rows. The result is as long as the batch, and unspecified in other rows.
/// NULL arguments give NULL, so only strict procedures have such a function.
pub type VectorFn = fn(&[Argument<'_>], Selection<'_>, &EvalContext) -> Result<Column>;

/// The code of a procedure.
#[derive(Clone, Copy, Debug)]
pub struct Kernel {
    scalar: Scalar,
    vector: Option<VectorFn>,
    /// Whether its time grows with the size of its arguments.
    is_linear: bool,
    /// The types of its arguments, then that of its result; empty if it works on datums.
    types: &'static [OperandType],
}

/// The type that a kernel declares for an argument or its result.
#[derive(Clone, Copy, Debug)]
pub(crate) struct OperandType {
    pub ty: TypeId,
    pub is_nullable: bool,
}

impl OperandType {
    /// Whether the values of `ty` have this type's form.
    fn holds(self, ty: TypeId) -> bool {
        match self.ty {
            TypeId::TEXT => ty.is_text(),
            TypeId::OID => matches!(ty, TypeId::OID | TypeId::ANYENUM) || ty.is_registered(),
            declared => declared == ty,
        }
    }
}

#[derive(Clone, Copy, Debug)]
enum Scalar {
    Plain(ScalarFn),
    Typed(TypedFn),
}

impl Kernel {
    /// A kernel that is evaluated row by row.
    pub const fn scalar(scalar: ScalarFn) -> Self {
        Self { scalar: Scalar::Plain(scalar), vector: None, is_linear: true, types: &[] }
    }

    /// A row-by-row kernel that receives its result type.
    pub const fn typed(scalar: TypedFn) -> Self {
        Self { scalar: Scalar::Typed(scalar), vector: None, is_linear: true, types: &[] }
    }

    /// A kernel with a faster form for batches.
    pub const fn vector(scalar: ScalarFn, vector: VectorFn) -> Self {
        Self { scalar: Scalar::Plain(scalar), vector: Some(vector), is_linear: true, types: &[] }
    }

    /// Declares the types of the arguments, followed by that of the result.
    pub(crate) const fn with_types(self, types: &'static [OperandType]) -> Self {
        Self { types, ..self }
    }

    /// Whether the declared types, if any, agree with a signature and its strictness.
    pub(crate) fn fits(&self, signature: &Signature) -> bool {
        let Some((result, arguments)) = self.types.split_last() else { return true };
        result.holds(signature.ret)
            && arguments.len() == signature.args.len()
            && arguments.iter().zip(signature.args).all(|(declared, ty)| declared.holds(*ty))
            && (signature.strict || arguments.iter().all(|declared| declared.is_nullable))
    }

    /// Marks a kernel whose time does not depend on the size of its arguments.
    #[must_use]
    pub const fn in_constant_time(self) -> Self {
        Self { is_linear: false, ..self }
    }

    /// Evaluates one row. A strict kernel is skipped if an argument is NULL. Charges steps to the
    /// meter; the caller must charge the result's bytes.
    pub fn call(
        &self,
        (strict, returns): (bool, TypeId),
        arguments: &[Datum],
        cx: &EvalContext,
    ) -> Result<Datum> {
        let mut bytes = 0;
        for argument in arguments {
            if strict && argument.is_null() {
                return Ok(Datum::Null);
            }
            bytes += argument.heap_bytes();
        }
        cx.meter.spend(CALL_STEPS + if self.is_linear { bytes } else { 0 })?;
        match self.scalar {
            Scalar::Plain(scalar) => scalar(arguments, cx),
            Scalar::Typed(scalar) => scalar(returns, arguments, cx),
        }
    }

    /// Evaluates the selected rows. The result has type `returns` and the length of the batch.
    /// Variable-size results are charged to the meter.
    pub fn evaluate(
        &self,
        (strict, returns): (bool, TypeId),
        arguments: &[Argument<'_>],
        selection: Selection<'_>,
        cx: &EvalContext,
    ) -> Result<Column> {
        cx.meter.spend(selection.len())?;
        if let Some(vector) = self.vector {
            let column = vector(arguments, selection, cx)?;
            assert_eq!(column.len(), selection.of(), "a kernel returns a column of the batch");
            return Ok(if column.ty() == returns { column } else { column.relabel(returns) });
        }

        // Without a vectorized form, call the function per row. Unselected rows yield NULL.
        let mut out = Column::with_capacity(returns, selection.of());
        let mut row_arguments = vec![Datum::Null; arguments.len()];
        let mut uncharged_bytes = 0;
        for row in selection.iter() {
            while out.len() < row {
                out.push_null();
            }
            for (slot, argument) in row_arguments.iter_mut().zip(arguments) {
                *slot = argument.datum(row);
            }
            let value = self.call((strict, returns), &row_arguments, cx)?;
            uncharged_bytes += value.heap_bytes();
            if uncharged_bytes >= GROWN_BYTES {
                cx.meter.grow(std::mem::take(&mut uncharged_bytes))?;
            }
            out.push(&value);
        }

        cx.meter.grow(uncharged_bytes)?;
        while out.len() < selection.of() {
            out.push_null();
        }
        Ok(out)
    }
}

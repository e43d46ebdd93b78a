//! The three forms in which a module's `FUNCTIONS` defines a function.

use super::sets::RowsFn;
use crate::Kernel;
use phantom_types::signature::{Builtin, builtin};

/// The implementation of a function.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Body {
    Kernel(Kernel),
    Rows(RowsFn),
    Sql(&'static str),
}

/// The definition of a function.
pub(crate) type Function = Builtin<Body>;

/// Defines a scalar function in Rust.
pub(crate) const fn function(signature: &'static str, kernel: Kernel) -> Function {
    builtin(signature, Body::Kernel(kernel))
}

/// Defines a set-returning function.
pub(crate) const fn set_function(signature: &'static str, rows: RowsFn) -> Function {
    builtin(signature, Body::Rows(rows))
}

/// Defines a scalar function by an SQL expression over `$1`, `$2`, .. The expression cannot read
/// tables, the catalog or the session's state, and the function cannot serve an operator or a cast.
pub(crate) const fn sql_function(signature: &'static str, expression: &'static str) -> Function {
    builtin(signature, Body::Sql(expression))
}

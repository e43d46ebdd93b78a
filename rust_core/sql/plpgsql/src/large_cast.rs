//! The cast of a large value, which a worker evaluates so that other sessions need not wait.
//!
//! The operation that needs it stops, is repeated afterwards, and then finds the result in the session's cache.

use std::sync::OnceLock;

use phantom_base::Result;
use phantom_base::panics::contain;
use phantom_base::sync::Arc;
use phantom_ir::bound::Expr;
use phantom_ir::scalar::{NoColumns, Scope};
use phantom_types::{Datum, EvalContext};

/// The size from which a value is large.
pub(crate) const LARGE_BYTES: usize = 4 << 20;

/// A cast and its value.
#[derive(Debug)]
pub struct LargeCast {
    value: [Datum; 1],
    cast: Arc<Expr>,
    result: OnceLock<Result<Datum>>,
}

impl LargeCast {
    pub(crate) fn new(value: Datum, cast: Arc<Expr>) -> Self {
        Self { value: [value], cast, result: OnceLock::new() }
    }

    /// Evaluates the cast on the calling thread.
    pub fn run(&self, eval: &EvalContext) {
        let evaluate = || Scope::new(&self.value, eval).value(&self.cast, &NoColumns);
        self.result.get_or_init(|| contain("a cast", evaluate));
    }

    /// Its result, if it has run and is this cast of this value.
    pub(crate) fn result_for(&self, value: &Datum, cast: &Expr) -> Option<Result<Datum>> {
        self.result.get().filter(|_| *self.cast == *cast && self.value[0] == *value).cloned()
    }
}

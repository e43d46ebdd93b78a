//! VALUES: rows of expressions that read no columns.

use phantom_base::Result;
use phantom_base::sync::Arc;
use phantom_ir::bound::{Expr, ExprKind};
use phantom_ir::program::{Compiler, Shape};
use phantom_ir::scalar::{NoColumns, Scope};
use phantom_types::{BATCH_ROWS, Batch, Datum, TypeId};

use crate::operator::{Operator, Progress, StepContext};

/// The operator of VALUES.
pub(crate) struct ValueRows {
    /// The remaining rows, in reverse order.
    rows: Vec<Vec<Expr>>,
    parameters: Arc<[Datum]>,
    types: Vec<TypeId>,
}

impl ValueRows {
    /// Each row has a value of each type.
    pub fn new(mut rows: Vec<Vec<Expr>>, parameters: Arc<[Datum]>, types: Vec<TypeId>) -> Self {
        rows.reverse();
        Self { rows, parameters, types }
    }
}

impl Operator for ValueRows {
    fn step(&mut self, cx: &mut StepContext<'_>) -> Result<Progress> {
        if self.rows.is_empty() {
            return Ok(Progress::Done);
        }
        let wanted = cx.take(self.rows.len().min(BATCH_ROWS));
        if wanted == 0 {
            return Ok(Progress::Yield);
        }
        let mut batch = Batch::with_types(&self.types);
        for exprs in self.rows.split_off(self.rows.len() - wanted).iter().rev() {
            batch.push_row(&values(exprs, &self.parameters, cx)?);
        }
        Ok(Progress::Batch(batch))
    }
}

/// The values of expressions that read no columns.
pub(crate) fn values(
    exprs: &[Expr],
    parameters: &[Datum],
    cx: &StepContext<'_>,
) -> Result<Vec<Datum>> {
    let compiler = Compiler { parameters, eval: cx.eval, failures: None };
    let shape = Shape::default();
    let one = Batch::new(Vec::new(), 1);
    let mut values = Vec::with_capacity(exprs.len());
    for expr in exprs {
        // Most values in a long list are constants or parameters, and need no program.
        if let Some(value) = constant_value(expr, parameters) {
            values.push(value.clone());
            continue;
        }
        // Nor do calls on such values, like the casts that fit them to their columns.
        let is_known = |expr: &Expr| constant_value(expr, parameters).is_some();
        if matches!(&expr.kind, ExprKind::Call(_, arguments) if arguments.iter().all(is_known)) {
            values.push(Scope::new(parameters, cx.eval).value(expr, &NoColumns)?);
            continue;
        }
        let mut program = compiler.compile(expr, &shape)?;
        values.push(match program.constant() {
            Some(value) => value.clone(),
            None => program.run(one.columns(), one.selection(), cx.eval)?.datum(0),
        });
    }
    Ok(values)
}

/// The value of a constant or a parameter.
fn constant_value<'a>(expr: &'a Expr, parameters: &'a [Datum]) -> Option<&'a Datum> {
    let value = match &expr.kind {
        ExprKind::Const(value) => Some(value),
        ExprKind::Param(index) => parameters.get(usize::from(*index)),
        _ => None,
    };
    value.filter(|value| value.fits(expr.ty))
}

//! Binds the built-in functions that are defined by an SQL expression.
//!
//! A call becomes a pure routine, so it evaluates each argument once and is printed by its name.
//! Constant folding inlines it where that is safe, as it does for users' routines.

use phantom_base::Result;
use phantom_base::sync::Arc;
use phantom_catalog::CatalogSnapshot;
use phantom_ir::bound::{Expr, ExprKind, Pure, PureOp};
use phantom_types::postgres::CastContext;
use phantom_types::signature::Signature;
use phantom_types::{NO_TYPMOD, TypeId};

use crate::bind::NO_LOCATION;
use crate::bind::expr::collation;
use crate::bind::parameters::Parameter;
use crate::bind::routines::expression_of;
use crate::bind::stored::with_binder;

/// A call of the function with this body, whose result has type `ty`.
pub(super) fn call(
    signature: &Signature,
    body: &str,
    arguments: Vec<Expr>,
    ty: TypeId,
) -> Result<ExprKind> {
    // The catalog is empty, so that no user's function can replace one that the body calls.
    let value = with_binder(&CatalogSnapshot::default(), |binder| {
        binder.parameters.0 = arguments.iter().map(|argument| Parameter::of(argument.ty)).collect();
        let value = binder.expr(&expression_of(&format!("SELECT {body}"))?)?;
        let mut value =
            binder.coerce(value.expr, ty, NO_TYPMOD, CastContext::Assignment, NO_LOCATION)?;
        binder.collations().assign_each([&mut value])?;
        collation::strip_from(&mut value);
        Ok(value)
    })?;
    let pure = Pure {
        routine: signature.oid,
        is_variadic: signature.variadic().is_some(),
        volatility: signature.volatility,
        is_strict: signature.strict,
        ignores_session: false,
        zone: None,
        slots: arguments.len() as u16,
        code: vec![PureOp::Return(value)],
    };
    Ok(ExprKind::Pure(Arc::new(pure), arguments))
}

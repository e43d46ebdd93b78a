//! Distinguishes NULL from a row of NULLs in the result of a call.
//!
//! A call returns a row as separate columns, and in FROM both look alike. Where the row is one value, the call
//! returns either no row for NULL, or a presence column after the fields: true, or NULL if the row is.

use phantom_base::Result;
use phantom_base::sync::Arc;
use phantom_functions::catalog::POPULATE_ROW;
use phantom_ir::bound::{Expr, ExprKind, Rows, SetCall};
use phantom_types::{Datum, NO_TYPMOD, TypeId};

use super::inline::either;
use super::rows::RowValue;
use crate::bind::expr::composites::named_row;
use crate::bind::expr::int4;
use crate::bind::query::nested::BoundSelect;
use crate::bind::query::populated;
use crate::bind::query::rows::column;
use crate::bind::scope::{NamedValue, RangeColumn};
use crate::bind::{Binder, NO_LOCATION};

/// The name of the presence column.
pub(crate) const PRESENCE: &str = "........pg.presence........";

/// Changes a call so that its result shows NULL. `base` is the first argument of `json_populate_record`
/// and related functions.
pub(super) fn mark_null(
    binder: &mut Binder<'_>,
    call: &mut SetCall,
    base: Option<RowValue>,
) -> Result<()> {
    if let Some(base) = base {
        return mark_populated(binder, call, base);
    }
    let callee =
        binder.routines.callee(call.procedure).expect("the call names a routine").marking_null();
    call.types.extend(callee.returns_set().then_some(TypeId::BOOL));
    call.procedure = binder.routines.number(Arc::new(callee));
    Ok(())
}

/// Adds the presence to a populated row, as a field that is true in the base row.
fn mark_populated(binder: &mut Binder<'_>, call: &mut SetCall, base: RowValue) -> Result<()> {
    // The result is NULL if both arguments are. A substitute for the source then clears the field.
    if call.procedure == POPULATE_ROW && !base.is_present() {
        let source = call.arguments[1].clone();
        let ty = source.ty;
        let text = match ty {
            TypeId::HSTORE => format!("{PRESENCE}=>NULL"),
            _ => format!("{{\"{PRESENCE}\":null}}"),
        };
        let text = Expr::constant(Datum::text(&text), TypeId::TEXT);
        let clearing = binder.cast(text, ty, NO_LOCATION)?;
        let substitute = either(base.presence, Expr::null(ty), clearing);
        call.arguments[1].kind = ExprKind::Coalesce(vec![source, substitute]);
    }

    let mut fields = base.values;
    fields.push(NamedValue { name: PRESENCE.to_owned(), value: Expr::truth(true).into() });
    call.arguments[0] = named_row(fields);
    call.arguments.push(Expr::constant(Datum::text(PRESENCE), TypeId::TEXT));
    call.arguments.push(int4(NO_TYPMOD));
    call.types.push(TypeId::BOOL);
    binder.collations().assign_each(&mut call.arguments)
}

/// A query of the fields that a call returns. After `mark_null`, it has no row for NULL.
pub(super) fn select_fields(
    binder: &mut Binder<'_>,
    call: SetCall,
    mut columns: Vec<RangeColumn>,
) -> Result<BoundSelect> {
    let has_presence = call.types.len() > columns.len();
    columns.extend(has_presence.then(|| column(PRESENCE, TypeId::BOOL, NO_TYPMOD)));
    let rows = populated::with_domain_checks(
        binder,
        Rows::Calls { of: vec![call], counted: false },
        &columns,
    )?;
    let mut selected = binder.select_from(rows, columns);
    if has_presence {
        selected.columns.pop();
        selected.query.filter = selected.query.targets.pop().map(|target| target.expr);
    }
    Ok(selected)
}

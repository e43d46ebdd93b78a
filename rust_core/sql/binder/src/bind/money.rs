//! Refuses queries with `money` under an `lc_monetary` whose currency is unknown.
//!
//! Many functions print values, and printing cannot fail. So the whole statement is refused before it runs.

use phantom_base::Result;
use phantom_catalog::CatalogSnapshot;
use phantom_ir::bound::Query;
use phantom_statement::dependencies::Dependencies;
use phantom_types::TypeId;

use super::BindContext;
use super::routines::for_all_nodes;

fn holds_money(ty: TypeId, catalog: &CatalogSnapshot) -> bool {
    let ty = ty.element().unwrap_or(ty);
    let composite = ty.user_type().and_then(|ty| catalog.user_type_by_oid(ty.0));
    ty == TypeId::MONEY
        || composite.is_some_and(|user_type| {
            user_type.columns.iter().any(|field| holds_money(field.ty, catalog))
        })
}

pub(super) fn check_locale(
    context: &BindContext<'_>,
    dependencies: &mut Dependencies,
    query: &mut Query,
) -> Result<()> {
    let mut has_money = false;
    for_all_nodes(query, &mut |expr| has_money |= holds_money(expr.ty, context.catalog));
    if !has_money {
        return Ok(());
    }
    dependencies.follows_formats = true;
    context.eval.format.locales.check_money()
}

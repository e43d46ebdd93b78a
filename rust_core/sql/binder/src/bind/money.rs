//! Refuses queries with `money` under an `lc_monetary` whose currency is unknown.
//!
//! Many functions print values, and printing cannot fail. So the whole statement is refused before it runs.

use phantom_base::Result;
use phantom_catalog::CatalogSnapshot;
use phantom_ir::bound::Query;
use phantom_types::TypeId;

use super::Binder;
use super::routines::for_all_nodes;

fn holds_money(ty: TypeId, catalog: &CatalogSnapshot) -> bool {
    let ty = ty.element().unwrap_or(ty);
    let composite = ty.user_type().and_then(|it| catalog.user_type_by_oid(it.0));
    ty == TypeId::MONEY
        || composite.is_some_and(|it| it.columns.iter().any(|field| holds_money(field.ty, catalog)))
}

pub(super) fn check_locale(binder: &mut Binder<'_>, query: &mut Query) -> Result<()> {
    let mut has_money = false;
    for_all_nodes(query, &mut |it| has_money |= holds_money(it.ty, binder.context.catalog));
    if !has_money {
        return Ok(());
    }
    binder.dependencies.follows_formats = true;
    binder.context.eval.format.locales.check_money()
}

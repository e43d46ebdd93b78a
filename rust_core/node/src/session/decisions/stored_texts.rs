//! Finds the stored expressions and columns that need release level 1. An older node would ignore the time zone of a
//! call, take the enum positions in a composite constant for labels, and not check domains inside other types.

use phantom_base::release::ReleaseLevel;
use phantom_query::catalog::{CatalogSnapshot, Column, Object};
use phantom_txn::catalog::OwnObjects;
use phantom_types::{KEPT_SCHEMA, KEPT_ZONE, TypeId, kept_calls};

/// That level, if an expression of the objects needs it.
pub(super) fn needs(catalog: &CatalogSnapshot, objects: &OwnObjects) -> u64 {
    let is_new = |text: &str| text.contains(KEPT_ZONE) || has_row_with_labels(catalog, text);
    let has_domain_array = |columns: &[Column]| {
        columns.iter().filter_map(|it| it.domain).any(|it| TypeId(it).is_array())
    };
    let is_needed = objects.iter().any(|(_, object)| match object {
        Some(Object::Table(table)) => {
            table.stored_expressions().any(is_new) || has_domain_array(&table.columns)
        }
        Some(Object::UserType(ty)) => {
            ty.stored_expressions().any(|it| is_new(it) || !kept_calls(it).is_empty())
                || ty.columns.iter().any(|it| it.domain.is_some())
        }
        Some(Object::Routine(routine)) => {
            routine.parameters.iter().filter_map(|it| it.default.as_deref()).any(is_new)
        }
        _ => false,
    });
    if is_needed { ReleaseLevel(1).bits() } else { 0 }
}

fn has_row_with_labels(catalog: &CatalogSnapshot, text: &str) -> bool {
    let cast = format!("'::{KEPT_SCHEMA}.\"");
    let oids = text.split(&cast).skip(1).filter_map(|rest| rest.split('"').next()?.parse().ok());
    oids.map(TypeId).any(|ty| ty.is_composite() && has_labels(catalog, ty))
}

fn has_labels(catalog: &CatalogSnapshot, ty: TypeId) -> bool {
    let user_type = ty.user_type().and_then(|it| catalog.user_type_by_oid(it.0));
    user_type.is_some_and(|it| {
        it.ty().is_enum() || it.columns.iter().any(|field| has_labels(catalog, field.ty))
    })
}

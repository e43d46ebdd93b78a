//! Enum labels inside stored literals of composite types, such as `'(1,a)'`.
//!
//! A view's text has the labels as of its creation, and the view records their positions. A table's
//! expressions have the positions themselves.

use phantom_catalog::{CatalogSnapshot, View};
use phantom_types::{TypeId, replace_labels};

use super::notes::Literal;
use crate::bind::Binder;
use crate::bind::routines::bound_names;

/// A literal with the current labels; `None` if its text serves as it is.
pub(in crate::bind) fn current_text(
    binder: &mut Binder<'_>,
    ty: TypeId,
    text: &str,
    location: i32,
) -> Option<String> {
    if !ty.has_rows() {
        return None;
    }
    let Some(table) = binder.views.last() else {
        rest_on_fields(binder, ty);
        bound_names::note_labels(binder, ty, text.trim());
        return None;
    };
    let text = renamed(binder.context.catalog, table.view.as_ref()?, ty, text)?;
    binder.note(|notes| {
        notes.literals.insert(location, Literal::Row(text.clone()));
    });
    Some(text)
}

/// Makes the statement depend on the types of all fields, so that a new view records their labels.
fn rest_on_fields(binder: &mut Binder<'_>, ty: TypeId) {
    let catalog = binder.context.catalog;
    let Some(of) = ty.user_type().and_then(|it| catalog.user_type_by_oid(it.0)) else { return };
    for column in &of.columns {
        binder.rest_on(column.ty);
        rest_on_fields(binder, column.ty);
    }
}

/// The text of a value, if a label in it has been renamed.
fn renamed(catalog: &CatalogSnapshot, view: &View, ty: TypeId, text: &str) -> Option<String> {
    let current = |ty: TypeId, old: &str| {
        let seen = view.types.iter().find(|it| it.oid == ty.0)?;
        let (position, _) = seen.labels.iter().find(|(_, label)| label == old)?;
        label_at(catalog, ty, *position).filter(|label| label != old)
    };
    replace_labels(ty, text, &|ty| field_types(catalog, ty), &current)
}

/// Gives a constant of a stored expression its labels; `None` if it has no enum values.
pub(in crate::bind) fn of_positions(
    catalog: &CatalogSnapshot,
    ty: TypeId,
    text: &str,
) -> Option<String> {
    let label = |ty: TypeId, position: &str| label_at(catalog, ty, position.parse().ok()?);
    replace_labels(ty, text, &|ty| field_types(catalog, ty), &label)
}

fn label_at(catalog: &CatalogSnapshot, ty: TypeId, position: u32) -> Option<String> {
    let labels = &catalog.user_type_by_oid(ty.0)?.labels;
    labels.iter().find(|it| it.position == position).map(|it| it.text.clone())
}

/// The types of the attributes of a composite type.
pub(in crate::bind) fn field_types(catalog: &CatalogSnapshot, ty: TypeId) -> Option<Vec<TypeId>> {
    Some(catalog.user_type_by_oid(ty.0)?.columns.iter().map(|it| it.ty).collect())
}

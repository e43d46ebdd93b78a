//! Enum labels inside stored literals of composite types, such as `'(1,a)'`.
//!
//! A view's text has the labels as of its creation, and the view records their positions. A table's
//! expressions have the positions themselves.

use phantom_catalog::{CatalogSnapshot, View};
use phantom_statement::dependencies::Dependencies;
use phantom_types::{TypeId, replace_labels};

use super::notes::ViewLiteral;
use crate::bind::routines::bound_names;
use crate::bind::{BindContext, Binder};

/// A literal with the current labels; `None` if its text serves as it is.
pub(crate) fn current_text(
    binder: &mut Binder<'_>,
    ty: TypeId,
    text: &str,
    location: i32,
) -> Option<String> {
    if !ty.has_rows() {
        return None;
    }
    let Some(table) = binder.source.views.last() else {
        depend_on_fields(&binder.context, &mut binder.dependencies, ty);
        bound_names::note_labels(binder, ty, text.trim());
        return None;
    };
    let text = renamed(binder.context.catalog, table.view.as_ref()?, ty, text)?;
    binder.note_for_printing(|notes| {
        notes.literals.insert(location, ViewLiteral::Row(text.clone()));
    });
    Some(text)
}

/// Makes the statement depend on the types of all fields, so that a new view records their labels.
fn depend_on_fields(context: &BindContext<'_>, dependencies: &mut Dependencies, ty: TypeId) {
    let catalog = context.catalog;
    let Some(composite) = ty.user_type().and_then(|ty| catalog.user_type_by_oid(ty.0)) else {
        return;
    };
    for column in &composite.columns {
        dependencies.add_type(context.catalog, column.ty);
        depend_on_fields(context, dependencies, column.ty);
    }
}

/// The text of a value, if a label in it has been renamed.
fn renamed(catalog: &CatalogSnapshot, view: &View, ty: TypeId, text: &str) -> Option<String> {
    let current = |ty: TypeId, old: &str| {
        let seen = view.types.iter().find(|seen| seen.oid == ty.0)?;
        let (position, _) = seen.labels.iter().find(|(_, label)| label == old)?;
        label_at(catalog, ty, *position).filter(|label| label != old)
    };
    replace_labels(ty, text, &|ty| field_types(catalog, ty), &current)
}

/// Gives a constant of a stored expression its labels; `None` if it has no enum values.
pub(crate) fn of_positions(catalog: &CatalogSnapshot, ty: TypeId, text: &str) -> Option<String> {
    let label = |ty: TypeId, position: &str| label_at(catalog, ty, position.parse().ok()?);
    replace_labels(ty, text, &|ty| field_types(catalog, ty), &label)
}

fn label_at(catalog: &CatalogSnapshot, ty: TypeId, position: u32) -> Option<String> {
    let labels = &catalog.user_type_by_oid(ty.0)?.labels;
    labels.iter().find(|label| label.position == position).map(|label| label.text.clone())
}

/// The types of the attributes of a composite type.
pub(crate) fn field_types(catalog: &CatalogSnapshot, ty: TypeId) -> Option<Vec<TypeId>> {
    Some(catalog.user_type_by_oid(ty.0)?.columns.iter().map(|column| column.ty).collect())
}

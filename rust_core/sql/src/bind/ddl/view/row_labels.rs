//! Enum labels inside a view's literals of composite types, such as `'(1,a)'`.
//!
//! The text has the labels as of the view's creation, which the view records with their positions.

use phantom_query::catalog::View;
use phantom_types::{Array, Column, Datum, NO_TYPMOD, SessionFormat, TypeId, format};

use super::notes::Literal;
use crate::bind::{Binder, Context};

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
        return None;
    };
    let text = renamed(binder.context, table.view.as_ref()?, ty, text)?;
    binder.note(|notes| {
        notes.literals.insert(location, Literal::Row(text.clone()));
    });
    Some(text)
}

/// Makes the statement depend on the types of all fields, so that a new view records their labels.
fn rest_on_fields(binder: &mut Binder<'_>, ty: TypeId) {
    let catalog = binder.context.catalog;
    let Some(of) = ty.enumeration().and_then(|it| catalog.enumeration_by_oid(it.0)) else { return };
    for column in &of.columns {
        binder.rest_on(column.ty);
        rest_on_fields(binder, column.ty);
    }
}

/// The text of a value, if a label in it has been renamed.
fn renamed(context: Context<'_>, view: &View, ty: TypeId, text: &str) -> Option<String> {
    let of = context.catalog.enumeration_by_oid(ty.enumeration()?.0)?;
    if ty.is_enum() {
        let seen = view.types.iter().find(|it| it.oid == of.oid)?;
        let (position, _) = seen.labels.iter().find(|(_, label)| label == text)?;
        let label = of.labels.iter().find(|it| it.position == *position)?;
        return (label.text != text).then(|| label.text.clone());
    }
    let mut is_changed = false;
    let mut part =
        |ty: TypeId, text: &str| renamed(context, view, ty, text).inspect(|_| is_changed = true);

    let mut new = String::new();
    if ty.is_array() {
        let read = format::read_literal(TypeId::TEXT_ARRAY, NO_TYPMOD, text, context.eval).ok()?;
        let (Datum::Array(texts), _) = read else { return None };
        let mut elements = Column::with_capacity(TypeId::TEXT, texts.len());
        for at in 0..texts.len() {
            elements.push(&match texts.elements().datum(at) {
                Datum::Text(old) => {
                    part(of.ty(), &old).map_or(Datum::Text(old), |it| Datum::text(&it))
                }
                null => null,
            });
        }
        let array = Array::new(TypeId::TEXT_ARRAY, texts.dimensions().to_vec(), elements).ok()?;
        format::write_text(&Datum::Array(array.into()), &SessionFormat::default(), &mut new);
    } else {
        let mut is_quoted = false;
        let fields = text.strip_prefix('(')?.strip_suffix(')')?.split(|letter: char| {
            is_quoted ^= letter == '"';
            letter == ',' && !is_quoted
        });
        let fields = fields.zip(&of.columns).map(|(field, column)| {
            let value = unquoted(field).and_then(|it| part(column.ty, &it));
            value.map_or_else(|| field.to_owned(), |it| quoted(&it))
        });
        new = format!("({})", fields.collect::<Vec<_>>().join(","));
    }
    is_changed.then_some(new)
}

/// The value of a field as `write_text` writes it; `None` for NULL.
fn unquoted(field: &str) -> Option<String> {
    let inside = field.strip_prefix('"').and_then(|it| it.strip_suffix('"')).unwrap_or(field);
    (!field.is_empty()).then(|| inside.replace("\"\"", "\"").replace("\\\\", "\\"))
}

fn quoted(value: &str) -> String {
    if !value.is_empty() && !value.contains(|it: char| it.is_whitespace() || "\"\\(),".contains(it))
    {
        return value.to_owned();
    }
    format!("\"{}\"", value.replace('\\', "\\\\").replace('"', "\"\""))
}

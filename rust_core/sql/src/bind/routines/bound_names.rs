//! Detects that a name in a RETURN or BEGIN ATOMIC body has lost its meaning.
//!
//! Such a body is stored as text. Another object may take an old name, so a call must fail rather than read that one.

use phantom_base::{Error, Result};
use phantom_query::bound::{Expr, ExprKind};
use phantom_query::catalog::system::numbers::table_of_index;
use phantom_query::catalog::{
    BoundName, CatalogSnapshot, Declared, FIRST_USER_OID, Routine, Table,
};

use super::stars::has_unnamed_columns;
use crate::bind::Binder;
use crate::bind::stored::constants::Origin;
use crate::bind::view::tokens::Editor;

/// The comment for the statement of a routine that has been bound.
pub(in crate::bind) fn comment(
    binder: &Binder<'_>,
    routine: &Routine,
    editor: &Editor<'_>,
) -> String {
    let table = |oid| binder.context.catalog.table_by_oid(oid);
    let mut names = binder.routines.bound_names.clone().unwrap_or_default();

    // The table whose rows a function returns has no name in the text.
    let written = binder.read.iter().filter(|it| !it.name.is_empty());
    names.extend(written.filter_map(|it| BoundName::of(table(it.oid)?, 0)));

    // An index is dropped with its table, so depend on that. No column has an empty name.
    let indexed = |oid| match table_of_index(oid) {
        Some(owner) => table(owner),
        None => binder.context.catalog.index_by_oid(oid).map(|(owner, _)| owner),
    };
    let owners = binder.read.iter().filter_map(|it| indexed(it.oid));
    names.extend(owners.map(|owner| BoundName::reserved(owner, "")));

    // USING, ON CONFLICT and the fields of rows also name columns, so reserve each name that occurs in the text.
    let of_parameters = routine.inputs().filter_map(|it| match it.declared {
        Declared::Row(oid) => Some(oid),
        _ => None,
    });
    let uses_all_columns = has_unnamed_columns(editor);
    for table in binder.read.iter().map(|it| it.oid).chain(of_parameters).filter_map(table) {
        let occurring = table.columns.iter().filter(|it| has_word(binder.text, &it.name));
        names.extend(occurring.map(|it| BoundName::reserved(table, &it.name)));
        if uses_all_columns {
            names.extend(BoundName::columns(table).chain([BoundName::end(table)]));
        }
    }
    BoundName::comment(names.into_iter().filter(|it| it.table >= FIRST_USER_OID))
}

fn has_word(text: &str, word: &str) -> bool {
    let is_part = |c: char| c.is_alphanumeric() || c == '_';
    text.match_indices(word).any(|(at, _)| {
        !text[..at].ends_with(is_part) && !text[at + word.len()..].starts_with(is_part)
    })
}

/// Whether the text being bound is that of a new standard body.
pub(super) fn is_recording(binder: &Binder<'_>) -> bool {
    binder.routines.bound_names.is_some()
        && binder.views.is_empty()
        && matches!(binder.origin, Origin::Definition(_))
}

/// Records the first columns of a table, which a list of aliases names by position.
pub(in crate::bind) fn note_leading(binder: &mut Binder<'_>, table: &Table, count: usize) {
    if is_recording(binder) {
        binder
            .routines
            .bound_names
            .get_or_insert_default()
            .extend(BoundName::columns(table).take(count));
    }
}

/// Records a column that a write assigns.
pub(in crate::bind) fn note_target(binder: &mut Binder<'_>, table: &Table, attnum: u16) {
    if is_recording(binder) {
        binder.routines.bound_names.get_or_insert_default().extend(BoundName::of(table, attnum));
    }
}

/// Records a reference to a column or a parameter.
pub(in crate::bind) fn note_reference(binder: &mut Binder<'_>, words: &[&str], value: &Expr) {
    let Some((name, qualifiers)) = words.split_last().filter(|_| is_recording(binder)) else {
        return;
    };
    let mut found = Vec::new();
    if let ExprKind::Column { relation, attnum } = value.kind
        && let Some(range) = binder.ranges.get(&relation)
        && let Some(column) = range.columns.get(usize::from(attnum) - 1)
        && let Some(table) = binder.context.catalog.table_by_oid(column.origin.0)
    {
        found.extend(BoundName::of(table, column.origin.1));
    }

    // A new column of a nearer table would hide the value.
    let nearer =
        binder.scopes().take_while(|scope| scope.visible.iter().all(|it| it.value != *value));
    let ranges = nearer.flat_map(|scope| &scope.relations).filter_map(|it| binder.ranges.get(it));
    for range in ranges.filter(|range| qualifiers.last().is_none_or(|it| *it == range.name)) {
        found.extend(range.table.as_ref().map(|table| BoundName::reserved(table, name)));
    }
    binder.routines.bound_names.get_or_insert_default().extend(found);
}

/// # Errors
/// `0A000` if an object that the routine's body names has lost that name.
pub(super) fn check(routine: &Routine, catalog: &CatalogSnapshot) -> Result<()> {
    for name in routine.bound_names() {
        if let Some(table) = catalog.table_by_oid(name.table)
            && !name.is_valid_in(table)
        {
            let detail = format!(
                "The body of {} was bound before \"{}\" was renamed, or its columns changed.",
                routine.name, table.name
            );
            return Err(Error::unsupported("a changed name in an unquoted SQL function body")
                .with_detail(detail)
                .with_hint("Define it again with CREATE OR REPLACE."));
        }
    }
    Ok(())
}

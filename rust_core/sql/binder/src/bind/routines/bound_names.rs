//! Detects that a name in a RETURN or BEGIN ATOMIC body has lost its meaning.
//!
//! Such a body is stored as text. Another object may take an old name, so a call must fail rather than read that one.

use phantom_base::{Error, Result};
use phantom_catalog::{BoundName, CatalogSnapshot, Declared, Routine, Table};
use phantom_ir::bound::{Expr, ExprKind};
use phantom_parser::editor::Editor;
use phantom_types::format::record;
use phantom_types::{Datum, TypeId, replace_labels};

use super::stars::has_unnamed_columns;
use crate::bind::scope::{FromItem, RangeColumn, Scope};
use crate::bind::stored::constants::TextOrigin;
use crate::bind::view::Definition;
use crate::bind::view::row_labels::field_types;
use crate::bind::{BindContext, Binder};

/// The comment for the statement of a routine that has been bound.
pub fn comment(binder: &Binder<'_>, routine: &Routine, editor: &Editor<'_>) -> String {
    let catalog = binder.context.catalog;
    let table = |oid| catalog.table_by_oid(oid);
    let mut names = binder.routines.bound_names.clone().unwrap_or_default().into_inner();

    // The table whose rows a function returns has no name in the text. A literal may be that of a column's default.
    let read = binder.definition.tables.iter().filter(|table| !table.is_literal());
    let written = read.clone().filter(|table| !table.name.is_empty());
    names.extend(written.filter_map(|table| BoundName::object(catalog, table.oid)));

    // The fields of a function's result, and of a parameter, are columns of their table.
    for rows in read.clone() {
        names.extend(
            rows.used.iter().filter_map(|attnum| BoundName::used(table(rows.oid)?, *attnum)),
        );
    }
    let mut of_parameters = Vec::new();
    for (at, parameter) in routine.inputs().enumerate() {
        if let Declared::Row(oid) = parameter.declared
            && let Some(of) = table(oid)
        {
            of_parameters.push(oid);
            for name in parameter.name.iter().chain([&format!("${}", at + 1)]) {
                let fields = selected_fields(editor, name);
                names
                    .extend(fields.iter().filter_map(|name| BoundName::used(of, of.attnum(name)?)));
            }
        }
    }

    // ON CONFLICT and the fields of other rows also name columns, so reserve each name that occurs in the text.
    let uses_all_columns = has_unnamed_columns(editor);
    for table in read.map(|table| table.oid).chain(of_parameters).filter_map(table) {
        let occurring =
            table.columns.iter().filter(|column| has_word(binder.context.text, &column.name));
        names.extend(occurring.map(|column| BoundName::reserved(table, &column.name)));
        if uses_all_columns {
            names.extend(BoundName::layout(table));
        }
    }
    BoundName::comment(names.into_iter())
}

/// The fields that a text selects as `row.field` or `(row).field`.
fn selected_fields(editor: &Editor<'_>, row: &str) -> Vec<String> {
    let name = |token| {
        let word = editor.word(token);
        let inside = word.strip_prefix('"').and_then(|rest| rest.strip_suffix('"'));
        inside.unwrap_or(word).replace("\"\"", "\"")
    };
    let mentions = (0..editor.token_count()).filter(|token| name(*token) == row);
    let dots = mentions.map(|token| token + 1 + usize::from(editor.word(token + 1) == ")"));
    dots.filter(|dot| editor.word(*dot) == ".").map(|dot| name(dot + 1)).collect()
}

fn has_word(text: &str, name: &str) -> bool {
    let word = name.replace('"', "\"\"");
    let is_part = |c: char| c.is_alphanumeric() || c == '_';
    text.match_indices(&word).any(|(at, _)| {
        !text[..at].ends_with(is_part) && !text[at + word.len()..].starts_with(is_part)
    })
}

/// Whether the text being bound is that of a new standard body.
pub(super) fn is_recording(binder: &Binder<'_>) -> bool {
    binder.routines.bound_names.is_some()
        && binder.source.views.is_empty()
        && matches!(binder.source.origin, TextOrigin::Definition(_))
}

/// Records some names, which are computed only for a new standard body.
fn note<I: IntoIterator<Item = BoundName>>(binder: &Binder<'_>, names: impl FnOnce() -> I) {
    if let Some(all) = binder.routines.bound_names.as_ref().filter(|_| is_recording(binder)) {
        all.borrow_mut().extend(names());
    }
}

/// The relations that derived rows may take their columns from, as a view or a function's result does.
fn tables_like<'b>(
    context: &'b BindContext<'_>,
    definition: &'b Definition,
    columns: &[RangeColumn],
) -> Vec<&'b Table> {
    let is_alike = |table: &&Table| {
        let mut types = columns.iter().map(|column| column.ty);
        table
            .columns
            .iter()
            .filter(|column| !column.is_dropped)
            .all(|column| types.next() == Some(column.ty))
    };
    let read = definition.tables.iter().filter(|table| !table.is_literal());
    let tables = read.filter_map(|table| context.catalog.table_by_oid(table.oid));
    tables.map(|table| &**table).filter(is_alike).collect()
}

/// The relations whose new columns would appear in a scope, or in its item of some name.
fn tables_in<'b>(binder: &'b Binder<'_>, scope: &Scope, item: Option<&str>) -> Vec<&'b Table> {
    let item = item.filter(|name| !scope.item(name).is_some_and(|item| item.is_join));
    let mut tables = Vec::new();
    for range in
        scope.relations.iter().filter_map(|relation| binder.range_table.entries.get(relation))
    {
        match &range.table {
            _ if item.is_some_and(|name| name != range.name) => {}
            Some(table) => tables.push(&**table),
            None => tables.extend(tables_like(&binder.context, &binder.definition, &range.columns)),
        }
    }
    tables
}

/// Records the first columns of a table, which aliases or the fields of a row name by position.
pub(crate) fn note_leading(binder: &Binder<'_>, table: &Table, count: usize) {
    note(binder, || BoundName::layout(table).take(count));
}

/// As `note_leading`, for the columns of a function in FROM.
pub(crate) fn note_aliases(binder: &Binder<'_>, columns: &[RangeColumn], count: usize) {
    note(binder, || {
        tables_like(&binder.context, &binder.definition, columns)
            .into_iter()
            .flat_map(|table| BoundName::layout(table).take(count))
    });
}

/// Records all columns of a join whose columns count by position.
pub(crate) fn note_join(binder: &Binder<'_>, scope: &Scope) {
    note(binder, || tables_in(binder, scope, None).into_iter().flat_map(BoundName::layout));
}

/// Records a column that a write assigns.
pub(crate) fn note_target(binder: &Binder<'_>, table: &Table, attnum: u16) {
    note(binder, || BoundName::used(table, attnum));
}

/// Records the constraint that ON CONFLICT names.
pub(crate) fn note_constraint(binder: &Binder<'_>, table: &Table, name: &str) {
    note(binder, || [BoundName::index(table, name)]);
}

/// Records a value that is read, if it is a column of a table or a view.
pub(crate) fn note_column(binder: &Binder<'_>, value: &Expr) {
    note(binder, || {
        let ExprKind::Column { relation, attnum } = value.kind else { return None };
        let columns = &binder.range_table.entries.get(&relation)?.columns;
        let column = columns.get(usize::from(attnum) - 1)?;
        let returned = binder.routines.table_columns.get(&(relation, attnum));
        let (table, attnum) = *returned.unwrap_or(&column.origin);
        if let Some(table) = binder.context.catalog.table_by_oid(table) {
            return BoundName::used(table, attnum);
        }
        // The columns of `json_populate_record` have no origin.
        let mut alike = tables_like(&binder.context, &binder.definition, columns).into_iter();
        alike.find_map(|table| BoundName::used(table, table.attnum(&column.name)?))
    });
}

/// Records a name that a new column in a scope would hide.
pub(crate) fn reserve(binder: &Binder<'_>, scope: &Scope, item: Option<&str>, name: &str) {
    note(binder, || {
        tables_in(binder, scope, item).into_iter().map(|table| BoundName::reserved(table, name))
    });
}

/// Records a reference to a column or a parameter.
pub(crate) fn note_reference(binder: &Binder<'_>, words: &[&str], value: &Expr) {
    let Some((name, qualifiers)) = words.split_last().filter(|_| is_recording(binder)) else {
        return;
    };
    note_column(binder, value);
    let is_nearer = |scope: &&Scope| scope.visible.iter().all(|column| column.value.expr != *value);
    for scope in binder.scopes().take_while(is_nearer) {
        reserve(binder, scope, qualifiers.last().copied(), name);
    }
}

/// Records a reference to a whole row. Without a star, a column of any scope takes precedence.
pub(crate) fn note_row(binder: &Binder<'_>, item: &FromItem, has_star: bool) {
    for scope in binder.scopes() {
        if !has_star {
            reserve(binder, scope, None, &item.name);
        }
        if item.is_join && scope.item(&item.name).is_some() {
            note_join(binder, scope);
        }
    }
}

/// Records a type that the text names.
pub(crate) fn note_type(binder: &Binder<'_>, ty: TypeId) {
    let catalog = binder.context.catalog;
    if let Some(of) = ty.user_type().and_then(|ty| catalog.user_type_by_oid(ty.0)) {
        note(binder, || BoundName::attributes(of).chain(BoundName::object(catalog, of.oid)));
    }
}

/// Records the enum labels in a literal, also inside its rows.
pub(crate) fn note_labels(binder: &Binder<'_>, ty: TypeId, text: &str) {
    if is_recording(binder) {
        let catalog = binder.context.catalog;
        replace_labels(ty, text, &|ty| field_types(catalog, ty), &|ty, label| {
            note(binder, || BoundName::label(catalog.user_type_by_oid(ty.0)?, label));
            None
        });
    }
}

/// Records the objects that a constant of a type like `regclass` names, also inside arrays and rows.
pub(crate) fn note_constant(binder: &Binder<'_>, value: &Datum) {
    let catalog = binder.context.catalog;
    match value {
        Datum::Registered(TypeId::REGTYPE, oid) => note_type(binder, TypeId(*oid)),
        Datum::Registered(TypeId::REGNAMESPACE | TypeId::REGROLE, oid) => {
            note(binder, || BoundName::global(catalog, *oid));
        }
        Datum::Registered(ty, oid) if !ty.is_enum() => {
            note(binder, || BoundName::object(catalog, *oid));
        }
        Datum::Packed(ty, row) if ty.is_composite() && is_recording(binder) => {
            for (_, field) in record::unpack(row) {
                note_constant(binder, &field);
            }
        }
        Datum::Array(array) if is_recording(binder) => {
            (0..array.len()).for_each(|at| note_constant(binder, &array.elements().datum(at)));
        }
        _ => {}
    }
}

/// # Errors
/// `0A000` if an object that the routine's body names has lost that name.
pub(super) fn check(routine: &Routine, catalog: &CatalogSnapshot) -> Result<()> {
    let changed = routine.changed_name(catalog);
    if changed.is_none() && !routine.is_marked_outdated() {
        return Ok(());
    }
    let object = changed.and_then(BoundName::dependency).and_then(|oid| {
        let table = catalog.table_by_oid(oid).map(|table| &table.name);
        table.or_else(|| catalog.user_type_by_oid(oid).map(|user_type| &user_type.name))
    });
    let object = object.map_or_else(|| "an object".to_owned(), |name| format!("\"{name}\""));
    Err(Error::unsupported("a changed name in an unquoted SQL function body")
        .with_detail(format!(
            "The body of {} was bound before {object} was renamed or altered.",
            routine.name
        ))
        .with_hint("Define it again with CREATE OR REPLACE."))
}

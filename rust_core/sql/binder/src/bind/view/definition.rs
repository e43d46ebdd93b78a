//! The facts about a view that the catalog shows: the columns and primary keys that it relies on, and the writes
//! that it takes.
//!
//! These come from binding the stored text again, so they are right for views of every release.
//! System views request them from SQL workers, which cannot parse, so the work runs on the parser's
//! own thread.

use std::cell::RefCell;

use pg_query::protobuf::RangeVar;
use pg_query::protobuf::node::Node;
use phantom_base::sync::Arc;
use phantom_base::{Error, Result, Set};
use phantom_catalog::{CatalogSnapshot, Event, NO_COLOCATION, Table};
use phantom_ir::bound::ROW_KEY;
use phantom_statement::{Body, Planned};

use super::layers::{base_column, unfold};
use super::notes::ViewNotes;
use crate::bind::prepare;
use crate::bind::stored::with_binder;

/// The OIDs of the tables whose primary keys a view's GROUP BY relies on.
pub fn grouping_keys(catalog: &CatalogSnapshot, view: &Arc<Table>) -> Set<u32> {
    if !view.view.as_ref().is_some_and(|view| view.text.contains("GROUP BY")) {
        return Set::new();
    }
    let (catalog, view) = (catalog.clone(), Arc::clone(view));
    let keys = phantom_parser::on_parser_thread(move || {
        Ok(bind_with_notes(&catalog, &view)?.2.grouping_keys)
    });
    keys.unwrap_or_default()
}

/// The columns that a view reads, by relation OID and number. The number is 0 for a relation of which it
/// reads none.
pub fn used_columns(catalog: &CatalogSnapshot, view: &Arc<Table>) -> Set<(u32, u16)> {
    let tables = view.view.as_ref().map_or(&[][..], |view| &view.tables);
    let mut used = Set::new();
    for table in tables {
        used.extend(table.used.iter().map(|attnum| (table.oid, *attnum)));
    }

    // For a view of views, the descriptor has the columns of their tables instead of theirs.
    if tables
        .iter()
        .filter_map(|table| catalog.table_by_oid(table.oid))
        .any(|table| table.is_view())
    {
        let (catalog, view) = (catalog.clone(), Arc::clone(view));
        if let Ok(notes) =
            phantom_parser::on_parser_thread(move || Ok(bind_with_notes(&catalog, &view)?.2))
        {
            let written = notes.columns.values().filter_map(|(_, reference)| reference.column);
            let of_source =
                |(relation, attnum): (u16, u16)| Some((notes.sources.get(&relation)?.oid, attnum));
            used = written.chain(notes.used.iter().copied()).filter_map(of_source).collect();
        }
    }

    used.retain(|(_, attnum)| *attnum != ROW_KEY);
    let with_columns: Set<u32> = used.iter().map(|(oid, _)| *oid).collect();
    used.extend(
        tables
            .iter()
            .filter(|table| !with_columns.contains(&table.oid))
            .map(|table| (table.oid, 0)),
    );
    used
}

/// Whether a relation takes a kind of write, into `column` if there is one.
pub fn is_writable(
    catalog: &CatalogSnapshot,
    relation: &Table,
    event: Event,
    column: Option<u16>,
    uses_triggers: bool,
) -> bool {
    if !relation.is_view() || relation.colocation == NO_COLOCATION {
        return relation.kind() == "table";
    }
    let range = RangeVar {
        schemaname: relation.schema.clone(),
        relname: relation.name.clone(),
        inh: true,
        ..RangeVar::default()
    };
    let mut columns = (1..)
        .take(relation.columns.len())
        .filter(move |attnum| column.is_none_or(|wanted| wanted == *attnum));
    let catalog = catalog.clone();
    let found = phantom_parser::on_parser_thread(move || {
        with_binder(&catalog, |binder| {
            // As in printing, literals need no values.
            binder.definition.notes = Some(RefCell::default());
            let Some((item, _)) = binder.for_printing(|binder| super::expand(binder, &range))?
            else {
                return Ok(false);
            };
            let (layers, _) = unfold(binder, item, event, uses_triggers)?;
            Ok(event == Event::Delete
                || columns.any(|column| base_column(&layers, column, event).is_ok()))
        })
    });
    found.unwrap_or(false)
}

/// Binds a query of system views, without checking privileges.
pub fn system_query(catalog: &CatalogSnapshot, text: String) -> Result<Arc<Planned>> {
    let catalog = catalog.clone();
    phantom_parser::on_parser_thread(move || {
        match with_binder(&catalog, |binder| prepare(&text, &[], *binder.context))?.body {
            Body::Query(planned) => Ok(planned),
            _ => Err(Error::internal("a system view is not a plain query")),
        }
    })
}

/// Binds a view's text. Returns its syntax tree, the names of its result columns, and the notes.
pub fn bind_with_notes(
    catalog: &CatalogSnapshot,
    view: &Arc<Table>,
) -> Result<(Node, Vec<String>, ViewNotes)> {
    let text = view.view.as_ref().map_or("", |view| view.text.as_str());
    let query = phantom_parser::parse(text)?
        .pop()
        .ok_or_else(|| Error::internal("a view has no query"))?
        .node;
    let (columns, notes) = with_binder(catalog, |binder| {
        binder.definition.notes = Some(RefCell::default());
        binder.source.views.push(Arc::clone(view));
        let selected = binder.for_printing(|binder| binder.inner_select(&query, true))?;
        let mut notes = binder.definition.notes.take().unwrap_or_default().into_inner();
        super::columns_of(&selected.query, &mut notes.used);
        Ok((selected.columns, notes))
    })?;
    Ok((query, columns.into_iter().map(|column| column.name).collect(), notes))
}

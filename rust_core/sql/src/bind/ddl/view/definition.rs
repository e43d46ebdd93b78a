//! A view's definition for the catalog: its query with current names, and the primary keys that it
//! relies on.
//!
//! Both come from binding the stored text again, so they are right for views of every release.
//! System views request them from SQL workers, which cannot parse, so the work runs on the parser's
//! own thread.

use std::cell::RefCell;

use pg_query::protobuf::node::Node;
use phantom_base::sync::Arc;
use phantom_base::{Error, Result, Set};
use phantom_query::catalog::{CatalogSnapshot, Table};
use phantom_types::{quoted, with_routine_names};

use super::notes::Notes;
use super::print::Printer;
use crate::bind::ddl::stored::with_binder;
use crate::parse;

/// The query of a view, as `pg_get_viewdef` returns it; `None` for other relations.
pub fn view_definition(catalog: &CatalogSnapshot, view: &Arc<Table>) -> Option<String> {
    let (stored, schemas) = (&view.view.as_ref()?.text, catalog);
    let (catalog, view) = (catalog.clone(), Arc::clone(view));
    let printed = parse::on_parser_thread(move || {
        let (query, names, notes) = bind(&catalog, &view)?;
        let Node::SelectStmt(query) = &query else {
            return Err(Error::internal("a view has no query"));
        };
        Printer::new(&catalog, &view, &notes)?.print(query, &names)
    });
    // A view that no longer binds shows its text, from which its owner can mend it.
    let schema = |oid| schemas.routine(oid).map(|it| quoted(&it.schema));
    Some(format!(" {};", with_routine_names(printed.as_ref().unwrap_or(stored), &schema)))
}

/// The OIDs of the tables whose primary keys a view's GROUP BY relies on.
pub fn grouping_keys(catalog: &CatalogSnapshot, view: &Arc<Table>) -> Set<u32> {
    if !view.view.as_ref().is_some_and(|view| view.text.contains("GROUP BY")) {
        return Set::new();
    }
    let (catalog, view) = (catalog.clone(), Arc::clone(view));
    let keys = parse::on_parser_thread(move || Ok(bind(&catalog, &view)?.2.grouping_keys));
    keys.unwrap_or_default()
}

/// Binds a view's text. Returns its syntax tree, the names of its result columns, and the notes.
fn bind(catalog: &CatalogSnapshot, view: &Arc<Table>) -> Result<(Node, Vec<String>, Notes)> {
    let text = view.view.as_ref().map_or("", |view| view.text.as_str());
    let query =
        parse::parse(text)?.pop().ok_or_else(|| Error::internal("a view has no query"))?.node;
    let (columns, notes) = with_binder(catalog, |binder| {
        binder.notes = Some(RefCell::default());
        binder.views.push(Arc::clone(view));
        let columns = binder.for_printing(|binder| binder.inner_select(&query, true))?.columns;
        Ok((columns, binder.notes.take().unwrap_or_default().into_inner()))
    })?;
    Ok((query, columns.into_iter().map(|column| column.name).collect(), notes))
}

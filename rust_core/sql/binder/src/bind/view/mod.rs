//! Expands a reference to a view into its query, and prints that query.
//!
//! The names in a user's view keep the meaning that they had at its creation. System views are expanded
//! in the same way.

mod definition;
pub(super) mod joins;
pub mod layers;
mod layout;
mod notes;
mod print;
pub(super) mod row_labels;
pub(super) mod written;

pub use definition::{grouping_keys, is_writable, system_query, used_columns, view_definition};
use notes::Literal;
pub(super) use notes::{Notes, note_join};
use pg_query::protobuf;
use phantom_base::sync::Arc;
use phantom_base::{Error, Result, Set, sqlstate};
use phantom_catalog::{Hint, NO_COLOCATION, Table, ViewTable};
use phantom_ir::bound::{Expr, ExprKind, JoinTree, Nested, Query, Rows};
use phantom_statement::needs::{Extent, Need};
use phantom_statement::schema::StepKind;
use phantom_types::format::depends_on_session;
use phantom_types::{Datum, FIRST_USER_OID, Right, TypeId};

use super::Binder;
use super::access::note_relation;
use super::query::nested::Selected;
use super::scope::Scope;

/// The maximum number of views in one statement, including nested ones. Without it, a few views
/// that each read another twice would expand exponentially.
const VIEWS_MAX: usize = 500;
/// The maximum total size of their texts, since each reference is parsed again.
const VIEW_BYTES_MAX: usize = 4 << 20;
/// The maximum nesting depth of views, since they are bound recursively.
const VIEWS_NESTED_MAX: usize = 64;

/// The alias under which that step reads the view's query instead of its rows.
pub const REFRESHED: &str = "........pg.query........";

/// Records a table that the statement names directly, not through a view.
pub(super) fn record_read(binder: &mut Binder<'_>, range: &protobuf::RangeVar, table: &Table) {
    note_relation(binder, table.oid);
    if !binder.views.is_empty() || table.oid < FIRST_USER_OID {
        return;
    }
    if let (true, Ok(at)) = (range.schemaname.is_empty(), usize::try_from(range.location)) {
        binder.unqualified.push((at, table.schema.clone()));
    }
    if binder.read.iter().any(|known| known.oid == table.oid && known.schema == table.schema) {
        return;
    }
    let columns = (1..).zip(&table.columns).filter(|(_, column)| !column.is_dropped);
    binder.read.push(ViewTable {
        schema: table.schema.clone(),
        name: table.name.clone(),
        oid: table.oid,
        columns: columns.map(|(attnum, column)| (attnum, column.name.clone())).collect(),
        used: Vec::new(),
    });
}

/// The value of a literal of a type like `regclass`, if the view being expanded determines it.
pub(super) fn literal(binder: &Binder<'_>, ty: TypeId, text: &str, location: i32) -> Option<Expr> {
    let view = binder.views.last()?.view.as_ref()?;
    let mut oid = None;
    if ty == TypeId::REGCLASS {
        binder.note(|notes| {
            notes.literals.insert(location, Literal::Relation(text.into()));
        });
        oid = view.relation_of_literal(text);
    } else if depends_on_session(ty) {
        binder.note(|notes| notes.constants.entry(location).or_default().push(ty));
    }
    // The printer has no session to resolve names in, and needs no values.
    let is_name =
        ty.has_rows() || depends_on_session(ty) && ty.element().unwrap_or(ty).is_registered();
    let value = oid
        .map(|oid| Datum::Registered(ty, oid))
        .or((is_name && binder.is_printing()).then_some(Datum::Null));
    value.map(|value| Expr::constant(value, ty))
}

/// Notes the labels that a literal names.
pub(super) fn note_labels(binder: &Binder<'_>, location: i32, labels: &Expr) {
    if let ExprKind::Const(value) = &labels.kind {
        binder.note(|notes| {
            notes.literals.insert(location, Literal::Labels(value.clone()));
        });
    }
}

/// Whether a column takes part in a column alias list. In a view, only the columns that existed
/// at its creation do.
pub(super) fn takes_alias(binder: &Binder<'_>, table: &Table, attnum: u16) -> bool {
    let view = binder.views.last().and_then(|it| it.view.as_ref());
    let mut seen =
        view.iter().flat_map(|view| &view.tables).filter(|it| it.oid == table.oid).peekable();
    if seen.peek().is_none() {
        return table.column(attnum).is_some_and(|column| !column.is_dropped);
    }
    seen.any(|it| it.columns.iter().any(|(known, _)| *known == attnum))
}

/// Resolves a table name as of the creation of the view being expanded; `None` outside a view.
pub(super) fn table_at_creation(
    binder: &Binder<'_>,
    schema: &str,
    name: &str,
) -> Option<Arc<Table>> {
    let view = binder.views.last()?.view.as_ref()?;
    let mut tables = view.tables.iter();
    let seen = tables.find(|table| table.schema == schema && table.name == name)?;
    let now = binder.context.catalog.table_by_oid(seen.oid)?;
    let mut table = Table::clone(now);
    for (attnum, column) in (1..).zip(&mut table.columns) {
        match seen.columns.iter().find(|(known, _)| *known == attnum) {
            Some((_, name)) if !column.is_dropped => column.name.clone_from(name),
            _ => column.is_dropped = true,
        }
    }
    Some(Arc::new(table))
}

/// Fits the values of a row to the fields of a type, inside a view. They matched at its creation, but either
/// side may have gained columns since.
pub(super) fn fit_row(
    binder: &Binder<'_>,
    values: &mut Vec<Expr>,
    types: impl ExactSizeIterator<Item = TypeId>,
) {
    if !binder.views.is_empty() {
        values.truncate(types.len());
        values.extend(types.skip(values.len()).map(Expr::null));
    }
}

/// The role as which the view being expanded reads its relations; `None` for the current role.
pub(super) fn reader(binder: &Binder<'_>) -> Option<u32> {
    reader_of(binder.views.last()?)
}

/// As `reader`, for any view.
pub(super) fn reader_of(view: &Table) -> Option<u32> {
    (!is_on(view, Hint::INVOKER)).then_some(view.access.owner)
}

/// Whether the text being bound computes a system view, rather than being a user's.
pub(super) fn is_system_text(binder: &Binder<'_>) -> bool {
    binder.views.last().map_or(binder.context.role.is_empty(), |view| view.oid < FIRST_USER_OID)
}

/// Binds a view in FROM as a subquery with the view's name.
pub fn expand(
    binder: &mut Binder<'_>,
    range: &protobuf::RangeVar,
) -> Result<Option<(JoinTree, Scope)>> {
    let found = binder.relation(&range.schemaname, &range.relname);
    let Some(table) = found.filter(|it| it.is_view() || is_refreshed(binder, it, range)) else {
        return Ok(None);
    };
    let is_system = table.colocation == NO_COLOCATION;
    if is_system && !is_system_text(binder) {
        // The executor computes the view once and indexes its rows. A user's conditions, which may fail, see only those.
        return Ok(None);
    }

    // Bind its query, which sees nothing of the enclosing statement.
    let view = table.view.as_ref().expect("a view has a query");
    record_read(binder, range, &table);
    check_limits(binder, &table)?;
    let by = reader(binder);
    let rights = Right::Select as u16;
    let place = binder.seen.views.len();
    binder.seen.views.push(Need {
        of: table.oid,
        rights,
        any: false,
        by,
        is_named: true,
        extent: Extent::Whole,
    });
    let mut statements = phantom_parser::parse(&view.text)?.into_iter();
    let query = statements.next().expect("CREATE VIEW has written a query");
    let common = std::mem::take(&mut binder.common);
    let outer = std::mem::take(&mut binder.outer);
    binder.views.push(Arc::clone(&table));
    let bound = binder.inner_select(&query.node, true);
    binder.views.pop();
    (binder.common, binder.outer) = (common, outer);
    let Selected { mut query, mut columns } = bound?;
    query.is_barrier = is_on(&table, Hint::BARRIER);

    // Give the result the view's columns.
    for (column, of_view) in columns.iter_mut().zip(&table.columns) {
        of_view.name.clone_into(&mut column.name);
    }
    for ((attnum, column), _) in (1..).zip(&mut columns).zip(&table.columns) {
        column.origin = (table.oid, attnum);
    }

    let seen = table.columns.iter().filter(|column| !column.is_dropped).count();
    if columns.len() < seen {
        // Earlier releases let a table lose a column that a view read through a function.
        let message = format!("view \"{}\" reads a column that was dropped", table.name);
        return Err(Error::new(sqlstate::UNDEFINED_COLUMN, message)
            .with_hint("Drop the view, and create it again."));
    }
    let rows = Rows::Query(Box::new(Nested::of(query)));

    let alias = range.alias.clone().unwrap_or_else(|| protobuf::Alias {
        aliasname: range.relname.clone(),
        colnames: Vec::new(),
    });
    binder
        .dependencies
        .relations
        .push(binder.context.catalog.table_by_oid(table.oid).cloned().expect("found"));
    if !is_system {
        // Execution checks that the view is unchanged, as it does for tables.
        binder.add_relation(&table)?;
    }
    let (tree, mut scope) = binder.range_of(rows, columns, Some(&alias))?;
    // Inside another view, it shows only the columns that it had when that view was created.
    scope.set_row_type(table.oid, seen);
    binder.seen.view_places.extend(scope.relations.iter().map(|relation| (*relation, place)));
    Ok(Some((tree, scope)))
}

/// # Errors
/// `42P17` for a view that reads itself, `54001` for views that are too deep, `54000` for too many.
fn check_limits(binder: &Binder<'_>, table: &Table) -> Result<()> {
    if binder.views.iter().any(|outer| outer.oid == table.oid) {
        let message =
            format!("infinite recursion detected in rules for relation \"{}\"", table.name);
        return Err(Error::new(sqlstate::INVALID_OBJECT_DEFINITION, message));
    }
    if binder.views.len() >= VIEWS_NESTED_MAX {
        let message = format!("views can be nested at most {VIEWS_NESTED_MAX} deep");
        return Err(Error::new(sqlstate::STATEMENT_TOO_COMPLEX, message));
    }
    let views = binder.views.iter().map(|it| &**it).chain([table]);
    let texts = views.filter_map(|it| it.view.as_ref()).map(|view| view.text.as_str());
    phantom_parser::check_depth_of([binder.text].into_iter().chain(texts))?;
    if binder.dependencies.relations.len() >= VIEWS_MAX {
        let message = format!("a query can use at most {VIEWS_MAX} views");
        return Err(Error::new(sqlstate::PROGRAM_LIMIT_EXCEEDED, message));
    }
    let all = binder.dependencies.relations.iter().map(|it| &**it).chain([table]);
    let bytes: usize = all.filter_map(|it| it.view.as_ref()).map(|it| it.text.len()).sum();
    if bytes > VIEW_BYTES_MAX {
        let message = format!("the views of a query can have at most {VIEW_BYTES_MAX} bytes");
        return Err(Error::new(sqlstate::PROGRAM_LIMIT_EXCEEDED, message));
    }
    Ok(())
}

/// Whether a name in FROM stands for the query of a materialized view.
fn is_refreshed(binder: &Binder<'_>, table: &Table, range: &protobuf::RangeVar) -> bool {
    table.is_materialized()
        && binder.views.is_empty()
        && !binder.routines.has_variables()
        && binder.step_kind() == Some(StepKind::Refresh)
        && range.alias.as_ref().is_some_and(|it| it.aliasname == REFRESHED)
}

/// The columns that a query reads, anywhere.
pub fn columns_of(query: &Query, used: &mut Set<(u16, u16)>) {
    query.for_each_expr(&mut |expr| {
        expr.any(&mut |expr| {
            if let ExprKind::Column { relation, attnum } = expr.kind {
                used.insert((relation, attnum));
            }
            false
        });
    });
    query.for_each_query(&mut |inside| columns_of(inside, used));
}

/// The value of one of a view's options.
fn option<'v>(view: &'v Table, name: &str) -> Option<&'v str> {
    view.hints.iter().find(|it| it.name == name).map(|it| it.value.as_str())
}

fn is_on(view: &Table, name: &str) -> bool {
    option(view, name).and_then(Hint::parse_bool) == Some(true)
}

//! Expands a reference to a view into its query, and notes what is needed to print that query.
//!
//! The names in a user's view keep the meaning that they had at its creation. System views are expanded
//! in the same way.

mod definition;
pub mod joins;
pub mod layers;
pub mod notes;
pub(super) mod row_labels;
pub(super) mod written;

pub use definition::{bind_with_notes, grouping_keys, is_writable, system_query, used_columns};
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
use super::query::nested::BoundSelect;
use super::scope::Scope;
use crate::bind::{BindContext, Resolver, TextSource};
use notes::ViewLiteral;
pub(super) use notes::{ViewNotes, note_join};

/// The maximum number of views in one statement, including nested ones. Without it, a few views
/// that each read another twice would expand exponentially.
const VIEWS_MAX: usize = 500;
/// The maximum total size of their texts, since each reference is parsed again.
const VIEW_BYTES_MAX: usize = 4 << 20;
/// The maximum nesting depth of views, since they are bound recursively.
const VIEWS_NESTED_MAX: usize = 64;

/// The alias under which the step of REFRESH MATERIALIZED VIEW reads the view's query instead of its rows.
pub const REFRESHED: &str = "........pg.query........";

/// The record of the names in a definition, which is needed to store or to print it.
#[derive(Default)]
pub struct Definition {
    /// The tables that the statement names directly.
    pub tables: Vec<ViewTable>,
    /// The byte offsets and the schemas of its unqualified names.
    pub unqualified: Vec<(usize, String)>,
    /// How the names in a view resolve, if it is bound in order to print it.
    pub(super) notes: Option<std::cell::RefCell<ViewNotes>>,
    /// Whether `current_user` and similar keywords are bound as placeholders, in order to print them.
    pub(super) keeps_keywords: bool,
    /// Whether the statement is CREATE VIEW.
    pub is_view: bool,
    /// The table that CREATE TABLE defines.
    pub new_table: Option<phantom_statement::schema::TableName>,
}

/// Records a table that the statement names directly, not through a view.
pub(super) fn record_read(binder: &mut Binder<'_>, range: &protobuf::RangeVar, table: &Table) {
    note_relation(binder, table.oid);
    if !binder.source.views.is_empty() || table.oid < FIRST_USER_OID {
        return;
    }
    if let (true, Ok(at)) = (range.schemaname.is_empty(), usize::try_from(range.location)) {
        binder.definition.unqualified.push((at, table.schema.clone()));
    }
    if binder
        .definition
        .tables
        .iter()
        .any(|known| known.oid == table.oid && known.schema == table.schema)
    {
        return;
    }
    let columns = (1..).zip(&table.columns).filter(|(_, column)| !column.is_dropped);
    binder.definition.tables.push(ViewTable {
        schema: table.schema.clone(),
        name: table.name.clone(),
        oid: table.oid,
        columns: columns.map(|(attnum, column)| (attnum, column.name.clone())).collect(),
        used: Vec::new(),
    });
}

/// The value of a literal of a type like `regclass`, if the view being expanded determines it.
pub(super) fn literal(binder: &Binder<'_>, ty: TypeId, text: &str, location: i32) -> Option<Expr> {
    let view = binder.source.views.last()?.view.as_ref()?;
    let mut oid = None;
    if ty == TypeId::REGCLASS {
        binder.note_for_printing(|notes| {
            notes.literals.insert(location, ViewLiteral::Relation(text.into()));
        });
        oid = view.relation_of_literal(text);
    } else if depends_on_session(ty) {
        binder.note_for_printing(|notes| notes.constants.entry(location).or_default().push(ty));
    }
    // The printer has no session to resolve names in, and needs no values.
    let is_name =
        ty.has_rows() || depends_on_session(ty) && ty.element().unwrap_or(ty).is_registered();
    let value = oid
        .map(|oid| Datum::Registered(ty, oid))
        .or((is_name && binder.definition.is_printing()).then_some(Datum::Null));
    value.map(|value| Expr::constant(value, ty))
}

/// Notes the labels that a literal names.
pub(super) fn note_labels(binder: &Binder<'_>, location: i32, labels: &Expr) {
    if let ExprKind::Const(value) = &labels.kind {
        binder.note_for_printing(|notes| {
            notes.literals.insert(location, ViewLiteral::Labels(value.clone()));
        });
    }
}

/// Whether a column takes part in a column alias list. In a view, only the columns that existed
/// at its creation do.
pub(super) fn takes_alias(source: &TextSource, table: &Table, attnum: u16) -> bool {
    let view = source.views.last().and_then(|table| table.view.as_ref());
    let mut seen =
        view.iter().flat_map(|view| &view.tables).filter(|read| read.oid == table.oid).peekable();
    if seen.peek().is_none() {
        return table.column(attnum).is_some_and(|column| !column.is_dropped);
    }
    seen.any(|table| table.columns.iter().any(|(known, _)| *known == attnum))
}

/// Resolves a table name as of the creation of the view being expanded; `None` outside a view.
pub(super) fn table_at_creation(
    context: &BindContext<'_>,
    source: &TextSource,
    schema: &str,
    name: &str,
) -> Option<Arc<Table>> {
    let view = source.views.last()?.view.as_ref()?;
    let mut tables = view.tables.iter();
    let seen = tables.find(|table| table.schema == schema && table.name == name)?;
    let now = context.catalog.table_by_oid(seen.oid)?;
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
pub(super) fn fit_row<Value: From<Expr>>(
    source: &TextSource,
    values: &mut Vec<Value>,
    types: impl ExactSizeIterator<Item = TypeId>,
) {
    if !source.views.is_empty() {
        values.truncate(types.len());
        values.extend(types.skip(values.len()).map(|ty| Expr::null(ty).into()));
    }
}

/// The role as which the view being expanded reads its relations; `None` for the current role.
pub(super) fn reader(source: &TextSource) -> Option<u32> {
    reader_of(source.views.last()?)
}

/// As `reader`, for any view.
pub(super) fn reader_of(view: &Table) -> Option<u32> {
    (!is_on(view, Hint::INVOKER)).then_some(view.access.owner)
}

/// Whether the text being bound computes a system view, rather than being a user's.
pub(super) fn is_system_text(context: &BindContext<'_>, source: &TextSource) -> bool {
    source.views.last().map_or(context.role.is_empty(), |view| view.oid < FIRST_USER_OID)
}

/// Binds a view in FROM as a subquery with the view's name.
pub fn expand(
    binder: &mut Binder<'_>,
    range: &protobuf::RangeVar,
) -> Result<Option<(JoinTree, Scope)>> {
    let found = binder.resolver().relation(&range.schemaname, &range.relname);
    let Some(table) =
        found.filter(|table| table.is_view() || is_refreshed(binder.resolver(), table, range))
    else {
        return Ok(None);
    };
    let is_system = table.colocation == NO_COLOCATION;
    if is_system && !is_system_text(&binder.context, &binder.source) {
        // The executor computes the view once and indexes its rows. A user's conditions, which may fail, see only those.
        return Ok(None);
    }

    // Bind its query, which sees nothing of the enclosing statement.
    let view = table.view.as_ref().expect("a view has a query");
    record_read(binder, range, &table);
    check_limits(binder.resolver(), &table)?;
    let by = reader(&binder.source);
    let rights = Right::Select as u16;
    let place = binder.seen.views.len();
    binder.seen.views.push(Need {
        object: table.oid,
        rights,
        any: false,
        by,
        is_named: true,
        extent: Extent::Whole,
    });
    let mut statements = phantom_parser::parse(&view.text)?.into_iter();
    let query = statements.next().expect("CREATE VIEW has written a query");
    let ctes = std::mem::take(&mut binder.ctes.visible);
    let outer = std::mem::take(&mut binder.outer.levels);
    binder.source.views.push(Arc::clone(&table));
    let bound = binder.inner_select(&query.node, true);
    binder.source.views.pop();
    (binder.ctes.visible, binder.outer.levels) = (ctes, outer);
    let BoundSelect { mut query, mut columns } = bound?;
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
fn check_limits(resolver: Resolver<'_>, table: &Table) -> Result<()> {
    if resolver.source.views.iter().any(|outer| outer.oid == table.oid) {
        let message =
            format!("infinite recursion detected in rules for relation \"{}\"", table.name);
        return Err(Error::new(sqlstate::INVALID_OBJECT_DEFINITION, message));
    }
    if resolver.source.views.len() >= VIEWS_NESTED_MAX {
        let message = format!("views can be nested at most {VIEWS_NESTED_MAX} deep");
        return Err(Error::new(sqlstate::STATEMENT_TOO_COMPLEX, message));
    }
    let views = resolver.source.views.iter().map(|table| &**table).chain([table]);
    let texts = views.filter_map(|table| table.view.as_ref()).map(|view| view.text.as_str());
    phantom_parser::check_depth_of([resolver.context.text].into_iter().chain(texts))?;
    if resolver.dependencies.relations.len() >= VIEWS_MAX {
        let message = format!("a query can use at most {VIEWS_MAX} views");
        return Err(Error::new(sqlstate::PROGRAM_LIMIT_EXCEEDED, message));
    }
    let all = resolver.dependencies.relations.iter().map(|table| &**table).chain([table]);
    let bytes: usize =
        all.filter_map(|table| table.view.as_ref()).map(|view| view.text.len()).sum();
    if bytes > VIEW_BYTES_MAX {
        let message = format!("the views of a query can have at most {VIEW_BYTES_MAX} bytes");
        return Err(Error::new(sqlstate::PROGRAM_LIMIT_EXCEEDED, message));
    }
    Ok(())
}

/// Whether a name in FROM stands for the query of a materialized view.
fn is_refreshed(resolver: Resolver<'_>, table: &Table, range: &protobuf::RangeVar) -> bool {
    table.is_materialized()
        && resolver.source.views.is_empty()
        && !resolver.is_in_routine
        && resolver.context.step_kind() == Some(StepKind::Refresh)
        && range.alias.as_ref().is_some_and(|alias| alias.aliasname == REFRESHED)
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
    view.hints.iter().find(|hint| hint.name == name).map(|hint| hint.value.as_str())
}

fn is_on(view: &Table, name: &str) -> bool {
    option(view, name).and_then(Hint::parse_bool) == Some(true)
}

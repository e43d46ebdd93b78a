//! Views: CREATE VIEW, and expanding a view reference into its query.

mod definition;
mod materialized;
mod notes;
mod print;
pub(in crate::bind) mod row_labels;
pub(super) mod tokens;

use pg_query::DeparseOptions;
use pg_query::protobuf::node::Node;
use pg_query::protobuf::{self, ViewCheckOption};
use phantom_base::sync::Arc;
use phantom_base::{Error, Map, Result, Set, sqlstate};
use phantom_query::bound::{Expr, ExprKind, JoinTree, Nested, Query, Rows};
use phantom_query::catalog::{Column, FIRST_USER_OID, Hint, Table, View, ViewTable};
use phantom_types::format::depends_on_session;
use phantom_types::{Datum, KEPT_ROUTINES, Right, TypeId, is_temporary, quoted};

use super::constants::{Literals, bind_definition, write_literals};
use super::hints;
use crate::bind::access::note_relation;
use crate::bind::query::nested::Selected;
use crate::bind::scope::{RangeColumn, Scope};
use crate::bind::{Binder, inner, string_of};
use crate::needs::Need;
use crate::parse;
use crate::schema::{CreateView, SchemaChange};
use crate::statement::Body;
pub use definition::{grouping_keys, view_definition};
use notes::Literal;
pub(in crate::bind) use notes::Notes;
use tokens::Editor;

/// The maximum number of views in one statement, including nested ones. Without it, a few views
/// that each read another twice would expand exponentially.
const VIEWS_MAX: usize = 500;
/// The maximum total size of their texts, since each reference is parsed again.
const VIEW_BYTES_MAX: usize = 4 << 20;
/// The maximum nesting depth of views, since they are bound recursively.
const VIEWS_NESTED_MAX: usize = 64;

impl Binder<'_> {
    pub(in crate::bind) fn create_view(&mut self, create: &protobuf::ViewStmt) -> Result<Body> {
        Ok(Body::Schema(SchemaChange::CreateView(Box::new(self.new_view(create)?))))
    }

    fn new_view(&mut self, create: &protobuf::ViewStmt) -> Result<CreateView> {
        let range = create.view.as_ref().expect("CREATE VIEW names one");
        if create.with_check_option() > ViewCheckOption::NoCheckOption {
            return Err(Error::unsupported("WITH CHECK OPTION"));
        }
        let node = inner(create.query.as_deref()).expect("the grammar gives a query");
        if matches!(node, Node::SelectStmt(select) if select.into_clause.is_some()) {
            return Err(Error::unsupported("SELECT INTO in a view"));
        }
        let (view, columns) = self.stored_query(node)?;
        if !self.parameters.is_empty() {
            return Err(Error::unsupported("a parameter in CREATE VIEW"));
        }
        let is_lasting = range.relpersistence == "p";
        let mut read =
            view.tables.iter().filter_map(|it| self.context.catalog.table_by_oid(it.oid));
        let becomes_temporary = is_lasting && read.any(|it| is_temporary(&it.schema));
        let mut range = range.clone();
        if becomes_temporary {
            "t".clone_into(&mut range.relpersistence);
        }
        let name = (self.creation_schema(&range)?, range.relname);
        let names: Vec<&str> = create.aliases.iter().filter_map(string_of).collect();
        if names.len() > columns.len() {
            let message = "CREATE VIEW specifies more column names than columns";
            return Err(Error::new(sqlstate::SYNTAX_ERROR, message));
        }
        let mut made: Vec<Column> = Vec::with_capacity(columns.len());
        for (at, column) in columns.iter().enumerate() {
            let name = names.get(at).copied().unwrap_or(&column.name);
            if made.iter().any(|known| known.name == name) {
                let message = format!("column \"{name}\" specified more than once");
                return Err(Error::new(sqlstate::DUPLICATE_COLUMN, message));
            }
            let ty = if column.ty == TypeId::UNKNOWN { TypeId::TEXT } else { column.ty };
            let (typmod, collation) = (column.typmod, column.collation);
            made.push(Column { typmod, collation, ..Column::new(name, ty) });
        }

        let bound = self.context.catalog.table(&name.0, &name.1).cloned();
        if let Some(old) = bound.as_ref().filter(|old| create.replace && old.is_view()) {
            self.check_columns(&old.columns, &made)?;
        }
        let (columns, replaces) = (made, create.replace);
        Ok(CreateView {
            name,
            columns,
            view,
            replaces,
            becomes_temporary,
            bound,
            filling: None,
            hints: hints::on(Hint::TABLE, hints::of_view(&create.options, true)?).collect(),
            if_not_exists: false,
        })
    }

    /// Binds the statement's query, and returns its stored form and its columns.
    pub(super) fn stored_query(&mut self, node: &Node) -> Result<(View, Vec<RangeColumn>)> {
        let (Selected { query, columns }, mut literals) =
            bind_definition(self, |binder| binder.inner_select(node, true))?;
        // The view's list of tables records the relations that literals name.
        literals.retain(|_, values| values.iter().all(|(ty, _)| *ty != TypeId::REGCLASS));
        let (tables, types) = (self.seen_tables(&query), self.seen_types());
        Ok((View { text: self.view_text(&literals)?, tables, types }, columns))
    }

    /// The query of the statement that was bound.
    fn view_text(&mut self, literals: &Literals) -> Result<String> {
        let calls = std::mem::take(&mut self.routines.written);
        let statement = self.with_schemas_and(&calls, literals)?;
        let query = match &statement {
            Node::ViewStmt(create) => inner(create.query.as_deref()),
            Node::CreateTableAsStmt(create) => inner(create.query.as_deref()),
            query => Some(query),
        };
        let query = query.expect("the grammar gives a query");
        let text = query.deparse(DeparseOptions::default());
        text.map_err(|error| Error::internal(format!("a query: {error}")))
    }

    /// The bound statement with every table name qualified, because unqualified names could resolve
    /// differently when it is parsed again.
    pub(super) fn with_schemas(&mut self) -> Result<Node> {
        self.with_schemas_and(&Map::new(), &Map::new())
    }

    /// Also qualifies the names of these calls, by the OIDs of their routines, and writes the values of literals.
    fn with_schemas_and(
        &mut self,
        calls: &Map<i32, (usize, u32)>,
        literals: &Literals,
    ) -> Result<Node> {
        let mut editor = Editor::new(self.text)?;
        write_literals(&mut editor, literals, self.context.eval)?;
        for (at, schema) in std::mem::take(&mut self.unqualified) {
            editor.insert(at, format!("{}.", quoted(&schema)));
        }
        for (location, (parts, oid)) in calls {
            // A call with special syntax has no name in the text.
            let tokens = editor.name_at(*location, *parts).filter(|it| editor.word(it.end) == "(");
            if let Some((tokens, routine)) = tokens.zip(self.context.catalog.routine(*oid)) {
                editor.replace(
                    tokens,
                    format!(" {KEPT_ROUTINES}.\"{oid}\".{}", quoted(&routine.name)),
                );
            }
        }
        let statement = parse::parse(&editor.finish())?.into_iter().next();
        statement.map(|it| it.node).ok_or_else(|| Error::internal("rewritten view is empty"))
    }

    /// The tables that a query reads, with the columns that it uses.
    fn seen_tables(&mut self, query: &Query) -> Vec<ViewTable> {
        // The bound query lacks what EXISTS ignores, but the text still names it.
        let mut used =
            self.first_use.keys().map(|(_, relation, attnum)| (*relation, *attnum)).collect();
        columns_of(query, &mut used);
        let used: Set<(u32, u16)> = used
            .into_iter()
            .filter_map(|(relation, attnum)| {
                let named = self.relations.get(usize::from(relation)).map(|it| (it.table, attnum));
                named.or_else(|| self.routines.table_columns.get(&(relation, attnum)).copied())
            })
            .collect();
        let mut tables = std::mem::take(&mut self.read);
        for table in &mut tables {
            let columns = used.iter().filter(|(oid, _)| *oid == table.oid);
            table.used.extend(columns.map(|(_, attnum)| *attnum));
            table.used.sort_unstable();
            table.used.dedup();
        }
        tables
    }

    /// Records a table that the statement names directly, not through a view.
    pub(in crate::bind) fn reads(&mut self, range: &protobuf::RangeVar, table: &Table) {
        note_relation(self, table.oid);
        if !self.views.is_empty() || table.oid < FIRST_USER_OID {
            return;
        }
        if let (true, Ok(at)) = (range.schemaname.is_empty(), usize::try_from(range.location)) {
            self.unqualified.push((at, table.schema.clone()));
        }
        if self.read.iter().any(|known| known.oid == table.oid && known.schema == table.schema) {
            return;
        }
        let columns = (1..).zip(&table.columns).filter(|(_, column)| !column.is_dropped);
        self.read.push(ViewTable {
            schema: table.schema.clone(),
            name: table.name.clone(),
            oid: table.oid,
            columns: columns.map(|(attnum, column)| (attnum, column.name.clone())).collect(),
            used: Vec::new(),
        });
    }

    /// The value of a literal of a type like `regclass`, if the view being expanded determines it.
    pub(in crate::bind) fn literal_in_view(
        &self,
        ty: TypeId,
        text: &str,
        location: i32,
    ) -> Option<Expr> {
        let view = self.views.last()?.view.as_ref()?;
        let mut oid = None;
        if ty == TypeId::REGCLASS {
            self.note(|notes| {
                notes.literals.insert(location, Literal::Relation(text.into()));
            });
            oid = view.relation_of_literal(text);
        } else if depends_on_session(ty) {
            self.note(|notes| notes.constants.entry(location).or_default().push(ty));
        }
        // The printer has no session to resolve names in, and needs no values.
        let is_name =
            ty.has_rows() || depends_on_session(ty) && ty.element().unwrap_or(ty).is_registered();
        let value = oid
            .map(|oid| Datum::Registered(ty, oid))
            .or((is_name && self.is_printing()).then_some(Datum::Null));
        value.map(|value| Expr::constant(value, ty))
    }

    /// Notes the labels that a literal names.
    pub(in crate::bind) fn note_labels(&self, location: i32, labels: &Expr) {
        if let ExprKind::Const(value) = &labels.kind {
            self.note(|notes| {
                notes.literals.insert(location, Literal::Labels(value.clone()));
            });
        }
    }

    /// Whether a column takes part in a column alias list. In a view, only the columns that existed
    /// at its creation do.
    pub(in crate::bind) fn takes_alias(&self, table: &Table, attnum: u16) -> bool {
        let view = self.views.last().and_then(|it| it.view.as_ref());
        let mut seen =
            view.iter().flat_map(|view| &view.tables).filter(|it| it.oid == table.oid).peekable();
        if seen.peek().is_none() {
            return table.column(attnum).is_some_and(|column| !column.is_dropped);
        }
        seen.any(|it| it.columns.iter().any(|(known, _)| *known == attnum))
    }

    /// Resolves a table name as of the creation of the view being expanded; `None` outside a view.
    pub(in crate::bind) fn in_view(&self, schema: &str, name: &str) -> Option<Arc<Table>> {
        let view = self.views.last()?.view.as_ref()?;
        let mut tables = view.tables.iter();
        let seen = tables.find(|table| table.schema == schema && table.name == name)?;
        let now = self.context.catalog.table_by_oid(seen.oid)?;
        let mut table = Table::clone(now);
        for (attnum, column) in (1..).zip(&mut table.columns) {
            match seen.columns.iter().find(|(known, _)| *known == attnum) {
                Some((_, name)) if !column.is_dropped => column.name.clone_from(name),
                _ => column.is_dropped = true,
            }
        }
        Some(Arc::new(table))
    }

    /// The role as which the view being expanded reads its relations; `None` for the current role.
    pub(in crate::bind) fn view_reader(&self) -> Option<u32> {
        self.views.last().filter(|it| !hints::is_security_invoker(it)).map(|it| it.access.owner)
    }

    /// Binds a view in FROM as a subquery with the view's name.
    pub(in crate::bind) fn range_view(
        &mut self,
        range: &protobuf::RangeVar,
    ) -> Result<Option<(JoinTree, Scope)>> {
        let found = self.relation(&range.schemaname, &range.relname);
        let Some(table) = found.filter(|it| it.is_view() || self.is_refreshed(it, range)) else {
            return Ok(None);
        };
        let view = table.view.as_ref().expect("the relation is a view");
        self.reads(range, &table);
        self.check_views(&table)?;
        let by = self.view_reader();
        let rights = Right::Select as u16;
        let place = self.seen.views.len();
        self.seen.views.push(Need { of: table.oid, rights, any: false, by, is_named: true });
        let mut statements = parse::parse(&view.text)?.into_iter();
        let query = statements.next().expect("CREATE VIEW has written a query");
        let common = std::mem::take(&mut self.common);
        let outer = std::mem::take(&mut self.outer);
        self.views.push(Arc::clone(&table));
        let bound = self.inner_select(&query.node, true);
        self.views.pop();
        (self.common, self.outer) = (common, outer);
        let Selected { query, mut columns } = bound?;
        for (column, of_view) in columns.iter_mut().zip(&table.columns) {
            of_view.name.clone_into(&mut column.name);
        }
        for ((attnum, column), _) in (1..).zip(&mut columns).zip(&table.columns) {
            column.origin = (table.oid, attnum);
        }
        let mut rows = Rows::Query(Box::new(Nested::of(query)));
        let seen = table.columns.iter().filter(|column| !column.is_dropped).count();
        if columns.len() < seen {
            // Earlier releases let a table lose a column that a view read through a function.
            let message = format!("view \"{}\" reads a column that was dropped", table.name);
            return Err(Error::new(sqlstate::UNDEFINED_COLUMN, message)
                .with_hint("Drop the view, and create it again."));
        }
        if columns.len() > seen {
            // Inside another view, it has only the columns that it had when that view was created.
            let all = columns.clone();
            let mut first = self.inside(|binder| Ok(binder.select_from(rows, all)))?.query;
            first.targets.truncate(seen);
            columns.truncate(seen);
            rows = Rows::Query(Box::new(Nested::of(first)));
        }
        let alias = range.alias.clone().unwrap_or_else(|| protobuf::Alias {
            aliasname: range.relname.clone(),
            colnames: Vec::new(),
        });
        self.rests_on
            .push(self.context.catalog.table_by_oid(table.oid).cloned().expect("the view exists"));
        // Execution checks that the view is unchanged, as it does for tables.
        self.add_relation(&table)?;
        let (tree, scope) = self.range_of(rows, columns, Some(&alias))?;
        self.seen.view_places.extend(scope.relations.iter().map(|relation| (*relation, place)));
        Ok(Some((tree, scope)))
    }

    /// # Errors
    /// `42P17` for a view that reads itself, `54001` for views that are too deep, `54000` for too many.
    fn check_views(&self, table: &Table) -> Result<()> {
        if self.views.iter().any(|outer| outer.oid == table.oid) {
            let message =
                format!("infinite recursion detected in rules for relation \"{}\"", table.name);
            return Err(Error::new(sqlstate::INVALID_OBJECT_DEFINITION, message));
        }
        if self.views.len() >= VIEWS_NESTED_MAX {
            let message = format!("views can read each other {VIEWS_NESTED_MAX} deep");
            return Err(Error::new(sqlstate::STATEMENT_TOO_COMPLEX, message));
        }
        let views = self.views.iter().map(|it| &**it).chain([table]);
        let texts = views.filter_map(|it| it.view.as_ref()).map(|view| view.text.as_str());
        parse::check_depth_of([self.text].into_iter().chain(texts))?;
        if self.rests_on.len() >= VIEWS_MAX {
            let message = format!("a query can use at most {VIEWS_MAX} views");
            return Err(Error::new(sqlstate::PROGRAM_LIMIT_EXCEEDED, message));
        }
        let all = self.rests_on.iter().map(|it| &**it).chain([table]);
        let bytes: usize = all.filter_map(|it| it.view.as_ref()).map(|it| it.text.len()).sum();
        if bytes > VIEW_BYTES_MAX {
            let message = format!("the views of a query can have at most {VIEW_BYTES_MAX} bytes");
            return Err(Error::new(sqlstate::PROGRAM_LIMIT_EXCEEDED, message));
        }
        Ok(())
    }
}

/// The columns that a query reads, anywhere.
fn columns_of(query: &Query, used: &mut Set<(u16, u16)>) {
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

impl Binder<'_> {
    /// Checks that a replaced view keeps its existing columns.
    ///
    /// # Errors
    /// `42P16` if it does not.
    fn check_columns(&self, old: &[Column], new: &[Column]) -> Result<()> {
        let refused = |message: String| Error::new(sqlstate::INVALID_TABLE_DEFINITION, message);
        if new.len() < old.len() {
            return Err(refused("cannot drop columns from view".to_owned()));
        }
        for (old, new) in old.iter().zip(new) {
            if old.name != new.name {
                let names = format!("\"{}\" to \"{}\"", old.name, new.name);
                let hint =
                    "Use ALTER VIEW ... RENAME COLUMN ... to change name of view column instead.";
                let message = format!("cannot change name of view column {names}");
                return Err(refused(message).with_hint(hint));
            }
            if (old.ty, old.typmod) != (new.ty, new.typmod) {
                let shown = |column: &Column| self.called_with(column.ty, column.typmod);
                let types = format!("from {} to {}", shown(old), shown(new));
                let message =
                    format!("cannot change data type of view column \"{}\" {types}", old.name);
                return Err(refused(message));
            }
        }
        Ok(())
    }
}

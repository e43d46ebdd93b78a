//! WITH: common table expressions, which are in scope while the main query is
//! bound. Those of the outermost query may write.

use pg_query::protobuf;
use pg_query::protobuf::node::Node;
use phantom_base::{Error, Result, Set, sqlstate};
use phantom_ir::bound::{Cte, Expr, JoinTree, Rows};
use phantom_parser::words;

use super::nested::{BoundSelect, rename};
use super::recursive::OpenRecursion;
use crate::bind::scope::{RangeColumn, Scope};
use crate::bind::{BindContext, Binder, NO_LOCATION, node_of};

/// The error for a write in the WITH of a subquery.
pub(crate) const NOT_AT_TOP: &str =
    "WITH clause containing a data-modifying statement must be at the top level";

/// The error for a write in the first WITH of a statement; `None` if it may have one.
pub(crate) fn refusal_of_writes(statement: &Node) -> Option<&'static str> {
    match statement {
        Node::SelectStmt(select) if select.into_clause.is_none() => None,
        Node::ViewStmt(_) => Some("views must not contain data-modifying statements in WITH"),
        Node::DeclareCursorStmt(_) => {
            Some("DECLARE CURSOR must not contain data-modifying statements in WITH")
        }
        node if is_write(node) || matches!(node, Node::MergeStmt(_)) => None,
        _ => Some("a write in WITH is not supported in this statement"),
    }
}

fn is_write(node: &Node) -> bool {
    matches!(node, Node::InsertStmt(_) | Node::UpdateStmt(_) | Node::DeleteStmt(_))
}

/// A WITH query that is in scope.
pub(crate) struct NamedCte {
    pub name: String,
    pub number: u16,
    pub columns: Vec<RangeColumn>,
    /// False for a write without RETURNING.
    pub has_rows: bool,
    /// Set while the body of this recursive query is being bound.
    pub opened: Option<OpenRecursion>,
}

/// The WITH queries that the current query can name.
pub(crate) struct CteScope {
    /// The WITH queries in scope, innermost last.
    pub visible: Vec<NamedCte>,
    /// The names of the WITH queries that are defined later in their lists.
    later: Vec<String>,
    /// The error for a write in the next WITH; `None` for the first WITH of a statement that may have one.
    pub write_refusal: Option<&'static str>,
    /// The working tables of recursive queries, as referenced inside them.
    pub working_tables: Set<u16>,
    /// The working tables' columns from SEARCH and CYCLE, which `*` leaves out.
    pub unstarred: Vec<Expr>,
}

impl Default for CteScope {
    fn default() -> Self {
        Self {
            visible: Vec::new(),
            later: Vec::new(),
            write_refusal: Some(NOT_AT_TOP),
            working_tables: Set::new(),
            unstarred: Vec::new(),
        }
    }
}

impl CteScope {
    /// Adds a detail to the error for a missing table, if a later WITH query has its name.
    pub fn explain_absence(&self, range: &protobuf::RangeVar, error: Error) -> Error {
        let name = &range.relname;
        if error.sqlstate != sqlstate::UNDEFINED_TABLE
            || !range.schemaname.is_empty()
            || !self.later.contains(name)
        {
            return error;
        }
        error.with_detail(format!(
            "There is a WITH item named \"{name}\", but it cannot be referenced from this part of the query."
        ))
    }
}

impl BindContext<'_> {
    /// The SELECT of a query of WITH.
    pub(super) fn cte_select<'c>(
        &self,
        cte: &'c protobuf::CommonTableExpr,
    ) -> Result<(&'c Node, &'c protobuf::SelectStmt)> {
        match node_of(cte.ctequery.as_deref()).expect("the grammar gives a query") {
            node @ Node::SelectStmt(select) => Ok((node, select)),
            node => {
                let what = format!("{} in WITH", words::of(Some(node)));
                Err(self.unsupported(cte.location, what))
            }
        }
    }
}

impl Binder<'_> {
    /// Binds the queries of a WITH, and brings them into scope.
    pub(crate) fn with_clause(
        &mut self,
        clause: Option<&protobuf::WithClause>,
    ) -> Result<Vec<Cte>> {
        let no_writes = self.ctes.write_refusal.replace(NOT_AT_TOP);
        let Some(clause) = clause else { return Ok(Vec::new()) };

        // Names must be unique, and only a top-level WITH may write.
        let mut queries: Vec<&protobuf::CommonTableExpr> = Vec::with_capacity(clause.ctes.len());
        for node in &clause.ctes {
            let Some(Node::CommonTableExpr(cte)) = node_of(Some(node)) else {
                return Err(self.unsupported(clause.location, words::of(node_of(Some(node)))));
            };
            if queries.iter().any(|other| other.ctename == cte.ctename) {
                let message =
                    format!("WITH query name \"{}\" specified more than once", cte.ctename);
                return Err(self.error(sqlstate::DUPLICATE_ALIAS, cte.location, message));
            }
            if let Some(message) = no_writes.filter(|_| write_of(cte).is_some()) {
                let location = if message == NOT_AT_TOP { cte.location } else { NO_LOCATION };
                return Err(self.error(sqlstate::FEATURE_NOT_SUPPORTED, location, message));
            }
            self.note_for_printing(|notes| notes.cte_names.extend([cte.ctename.clone()]));
            queries.push(cte);
        }

        // RECURSIVE allows forward references, so bind in dependency order.
        let mut with = Vec::with_capacity(queries.len());
        if clause.recursive {
            for cte in self.context.in_order_of_names(queries)? {
                if write_of(cte).is_some() {
                    with.push(
                        self.cte_query(cte)
                            .map_err(|error| self.context.if_recursive(cte, error))?,
                    );
                } else {
                    self.maybe_recursive(cte, &mut with)?;
                }
            }
            return Ok(with);
        }

        // Otherwise bind in written order. `later` lets an error explain a forward reference.
        let outer_later_len = self.ctes.later.len();
        self.ctes.later.extend(queries.iter().rev().map(|cte| cte.ctename.clone()));
        for cte in queries {
            with.push(self.cte_query(cte)?);
            self.ctes.later.pop();
        }
        assert_eq!(self.ctes.later.len(), outer_later_len, "each query of WITH was bound");
        Ok(with)
    }

    fn cte_query(&mut self, cte: &protobuf::CommonTableExpr) -> Result<Cte> {
        super::traversal::refuse_clauses(&self.context, cte)?;
        let BoundSelect { query, columns } = match write_of(cte) {
            Some(node) => self.in_subquery(|binder| binder.write(node))?,
            None => self.inner_select(self.context.cte_select(cte)?.0, true)?,
        };
        let number = self.range_table.next_cte;
        self.range_table.next_cte += 1;
        self.name_query(cte, number, columns)?;
        Ok(Cte { is_materialized: is_materialized(cte), ..Cte::new(number, query) })
    }

    /// Brings a WITH query into scope.
    pub(super) fn name_query(
        &mut self,
        cte: &protobuf::CommonTableExpr,
        number: u16,
        mut columns: Vec<RangeColumn>,
    ) -> Result<()> {
        let named = ("WITH query", cte.ctename.as_str());
        self.at(cte.location, rename(&mut columns, &cte.aliascolnames, named))?;
        let name = cte.ctename.clone();
        let has_rows = write_of(cte).is_none() || !columns.is_empty();
        self.ctes.visible.push(NamedCte { name, number, columns, has_rows, opened: None });
        Ok(())
    }

    /// Binds a name in FROM, if it refers to a WITH query.
    pub(super) fn range_cte(
        &mut self,
        range: &protobuf::RangeVar,
    ) -> Result<Option<(JoinTree, Scope)>> {
        if !range.schemaname.is_empty() {
            return Ok(None);
        }
        let named = self.ctes.visible.iter().rposition(|cte| cte.name == range.relname);
        let Some(at) = named else { return Ok(None) };
        let is_working = self.note_recursion(at, range.location)?;
        let named = self.ctes.visible.get(at).expect("the WITH query is in scope");
        if !named.has_rows {
            let message = format!("WITH query \"{}\" does not have a RETURNING clause", named.name);
            return Err(self.error(sqlstate::FEATURE_NOT_SUPPORTED, range.location, message));
        }
        let starred =
            named.columns.len() - named.opened.map_or(0, |recursion| recursion.added_columns);
        let (rows, columns) = (Rows::Cte(named.number), named.columns.clone());
        let alias = range.alias.clone().unwrap_or_else(|| protobuf::Alias {
            aliasname: range.relname.clone(),
            colnames: Vec::new(),
        });
        let (tree, scope) = self.range_of(rows, columns, Some(&alias))?;
        if is_working {
            self.ctes.working_tables.extend(scope.relations.iter().copied());
            self.ctes
                .unstarred
                .extend(scope.visible.iter().skip(starred).map(|column| column.value.expr.clone()));
        }
        Ok(Some((tree, scope)))
    }
}

/// The INSERT, UPDATE or DELETE of a query of WITH, if it is one.
fn write_of(cte: &protobuf::CommonTableExpr) -> Option<&Node> {
    node_of(cte.ctequery.as_deref()).filter(|node| is_write(node))
}

/// See `Cte::is_materialized`.
pub(super) fn is_materialized(cte: &protobuf::CommonTableExpr) -> Option<bool> {
    match cte.ctematerialized() {
        protobuf::CteMaterialize::Always => Some(true),
        protobuf::CteMaterialize::Never => Some(false),
        _ => None,
    }
}

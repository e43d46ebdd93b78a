//! WITH: common table expressions, which are in scope while the main query is
//! bound. Those of the outermost query may write.

use pg_query::protobuf;
use pg_query::protobuf::node::Node;
use phantom_base::{Result, sqlstate};
use phantom_ir::bound::{Cte, JoinTree, Rows};

use super::nested::{Selected, rename};
use super::recursive::Opened;
use crate::bind::scope::{RangeColumn, Scope};
use crate::bind::{Binder, inner, words};

/// The error for a write in the WITH of a subquery.
pub(in crate::bind) const NOT_AT_TOP: &str =
    "WITH clause containing a data-modifying statement must be at the top level";

/// The error for a write in the first WITH of a statement; `None` if it may have one.
pub(in crate::bind) fn refusal_of_writes(statement: &Node) -> Option<&'static str> {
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
pub(in crate::bind) struct Named {
    pub name: String,
    pub number: u16,
    pub columns: Vec<RangeColumn>,
    /// False for a write without RETURNING.
    pub has_rows: bool,
    /// Set while the body of this recursive query is being bound.
    pub opened: Option<Opened>,
}

impl Binder<'_> {
    /// Binds the queries of a WITH, and brings them into scope.
    pub(in crate::bind) fn with_clause(
        &mut self,
        clause: Option<&protobuf::WithClause>,
    ) -> Result<Vec<Cte>> {
        let no_writes = self.no_writes_in_with.replace(NOT_AT_TOP);
        let Some(clause) = clause else { return Ok(Vec::new()) };

        // Names must be unique, and only a top-level WITH may write.
        let mut queries: Vec<&protobuf::CommonTableExpr> = Vec::with_capacity(clause.ctes.len());
        for node in &clause.ctes {
            let Some(Node::CommonTableExpr(common)) = inner(Some(node)) else {
                return Err(self.unsupported(clause.location, words::of(inner(Some(node)))));
            };
            if queries.iter().any(|other| other.ctename == common.ctename) {
                let message =
                    format!("WITH query name \"{}\" specified more than once", common.ctename);
                return Err(self.error(sqlstate::DUPLICATE_ALIAS, common.location, message));
            }
            if let Some(message) = no_writes.filter(|_| write_of(common).is_some()) {
                let location = if message == NOT_AT_TOP { common.location } else { -1 };
                return Err(self.error(sqlstate::FEATURE_NOT_SUPPORTED, location, message));
            }
            self.note(|notes| notes.common_names.extend([common.ctename.clone()]));
            queries.push(common);
        }

        // RECURSIVE allows forward references, so bind in dependency order.
        let mut with = Vec::with_capacity(queries.len());
        if clause.recursive {
            for common in self.in_order_of_names(queries)? {
                if write_of(common).is_some() {
                    with.push(
                        self.common_query(common).map_err(|it| self.if_recursive(common, it))?,
                    );
                } else {
                    self.maybe_recursive(common, &mut with)?;
                }
            }
            return Ok(with);
        }

        // Otherwise bind in written order. `later` lets an error explain a forward reference.
        let around = self.later.len();
        self.later.extend(queries.iter().rev().map(|common| common.ctename.clone()));
        for common in queries {
            with.push(self.common_query(common)?);
            self.later.pop();
        }
        assert_eq!(self.later.len(), around, "each query of WITH was bound");
        Ok(with)
    }

    /// The SELECT of a query of WITH.
    pub(super) fn common_select<'c>(
        &self,
        common: &'c protobuf::CommonTableExpr,
    ) -> Result<(&'c Node, &'c protobuf::SelectStmt)> {
        match inner(common.ctequery.as_deref()).expect("the grammar gives a query") {
            node @ Node::SelectStmt(select) => Ok((node, select)),
            node => {
                let what = format!("{} in WITH", words::of(Some(node)));
                Err(self.unsupported(common.location, what))
            }
        }
    }

    fn common_query(&mut self, common: &protobuf::CommonTableExpr) -> Result<Cte> {
        super::traversal::refuse_clauses(self, common)?;
        let Selected { query, columns } = match write_of(common) {
            Some(node) => self.inside(|binder| binder.write(node))?,
            None => self.inner_select(self.common_select(common)?.0, true)?,
        };
        let number = self.next_common;
        self.next_common += 1;
        self.name_query(common, number, columns)?;
        Ok(Cte { is_materialized: is_materialized(common), ..Cte::new(number, query) })
    }

    /// Brings a WITH query into scope.
    pub(super) fn name_query(
        &mut self,
        common: &protobuf::CommonTableExpr,
        number: u16,
        mut columns: Vec<RangeColumn>,
    ) -> Result<()> {
        let named = ("WITH query", common.ctename.as_str());
        self.at(common.location, rename(&mut columns, &common.aliascolnames, named))?;
        let name = common.ctename.clone();
        let has_rows = write_of(common).is_none() || !columns.is_empty();
        self.common.push(Named { name, number, columns, has_rows, opened: None });
        Ok(())
    }

    /// Binds a name in FROM, if it refers to a WITH query.
    pub(super) fn range_common(
        &mut self,
        range: &protobuf::RangeVar,
    ) -> Result<Option<(JoinTree, Scope)>> {
        if !range.schemaname.is_empty() {
            return Ok(None);
        }
        let named = self.common.iter().rposition(|common| common.name == range.relname);
        let Some(at) = named else { return Ok(None) };
        let is_working = self.note_recursion(at, range.location)?;
        let named = self.common.get(at).expect("the WITH query is in scope");
        if !named.has_rows {
            let message = format!("WITH query \"{}\" does not have a RETURNING clause", named.name);
            return Err(self.error(sqlstate::FEATURE_NOT_SUPPORTED, range.location, message));
        }
        let starred = named.columns.len() - named.opened.map_or(0, |it| it.added_columns);
        let (rows, columns) = (Rows::Cte(named.number), named.columns.clone());
        let alias = range.alias.clone().unwrap_or_else(|| protobuf::Alias {
            aliasname: range.relname.clone(),
            colnames: Vec::new(),
        });
        let (tree, scope) = self.range_of(rows, columns, Some(&alias))?;
        if is_working {
            self.working.extend(scope.relations.iter().copied());
            self.unstarred.extend(scope.visible.iter().skip(starred).map(|it| it.value.clone()));
        }
        Ok(Some((tree, scope)))
    }
}

/// The INSERT, UPDATE or DELETE of a query of WITH, if it is one.
fn write_of(common: &protobuf::CommonTableExpr) -> Option<&Node> {
    inner(common.ctequery.as_deref()).filter(|node| is_write(node))
}

/// See `Cte::is_materialized`.
pub(super) fn is_materialized(common: &protobuf::CommonTableExpr) -> Option<bool> {
    match common.ctematerialized() {
        protobuf::CteMaterialize::Always => Some(true),
        protobuf::CteMaterialize::Never => Some(false),
        _ => None,
    }
}

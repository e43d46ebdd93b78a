//! WITH RECURSIVE: queries that reference themselves.
//!
//! Such a query is a UNION whose left side defines the columns, and whose right side references the
//! query exactly once. Each row must contribute independently, so the reference may not be in an
//! expression's subquery, on the nullable side of an outer join, or where INTERSECT or EXCEPT
//! counts rows.

use pg_query::NodeRef;
use pg_query::protobuf::{self, SetOperation as Operation};
use phantom_base::{Error, Result, Set, SqlState, sqlstate};
use phantom_ir::bound::{Cte, Recursion};
use phantom_types::{NO_TYPMOD, TypeId};

use super::locking::refuse_locking;
use super::nested::{BoundSelect, rename};
use super::select::refuse_absent_clauses;
use super::set::Arm;
use super::traversal::{Traversal, refuse_clauses};
use super::with::NamedCte;
use crate::bind::expr::collation::resolved;
use crate::bind::expr::location_of;
use crate::bind::query::with::CteScope;
use crate::bind::scope::RangeColumn;
use crate::bind::{BindContext, Binder, DeclaredType, NO_LOCATION, node_of};

/// `42P19`
pub(crate) const INVALID_RECURSION: SqlState = SqlState(*b"42P19");

/// The state of a recursive WITH query while its own body is being bound.
#[derive(Clone, Copy)]
pub(crate) struct OpenRecursion {
    /// The reason why a self-reference is invalid at this point, if it is.
    refusal: Option<Refusal>,
    /// The number of self-references so far.
    references: usize,
    /// The number of columns that SEARCH and CYCLE add.
    pub added_columns: usize,
}

/// The reason why a WITH query may not reference itself.
#[derive(Clone, Copy)]
enum Refusal {
    /// The query is not a UNION. Holds its position in the text.
    Form(i32),
    /// The reference is inside the named construct.
    Within(&'static str),
}

impl BindContext<'_> {
    /// Sorts the queries of a WITH RECURSIVE so that each follows those that it references.
    ///
    /// # Errors
    /// `0A000` for mutual recursion.
    pub(super) fn in_order_of_names<'c>(
        &self,
        queries: Vec<&'c protobuf::CommonTableExpr>,
    ) -> Result<Vec<&'c protobuf::CommonTableExpr>> {
        if queries.len() == 1 {
            return Ok(queries);
        }
        let mut pending: Vec<_> = queries.into_iter().map(|cte| (cte, names_in(cte))).collect();
        let mut ordered = Vec::with_capacity(pending.len());
        while let Some((first, _)) = pending.first() {
            let is_free = |(cte, named): &(&protobuf::CommonTableExpr, Set<&str>)| {
                let mut others = pending.iter().map(|(other, _)| other.ctename.as_str());
                !others.any(|other| other != cte.ctename && named.contains(other))
            };
            let Some(free) = pending.iter().position(is_free) else {
                let message = "mutual recursion between WITH items is not implemented";
                return Err(self.error(sqlstate::FEATURE_NOT_SUPPORTED, first.location, message));
            };
            ordered.push(pending.remove(free).0);
        }
        Ok(ordered)
    }

    /// Refuses ORDER BY, LIMIT, OFFSET and locking clauses in a recursive query.
    fn refuse_arrangement(&self, select: &protobuf::SelectStmt) -> Result<()> {
        let at = |node| node_of(node).map_or(NO_LOCATION, location_of);
        let (clause, location) = if let Some(first) = select.sort_clause.first() {
            ("ORDER BY", super::order::sorted_at(node_of(Some(first))))
        } else if select.limit_offset.is_some() {
            ("OFFSET", at(select.limit_offset.as_deref()))
        } else if select.limit_count.is_some() {
            ("LIMIT", at(select.limit_count.as_deref()))
        } else if select.locking_clause.is_empty() {
            return Ok(());
        } else {
            ("FOR UPDATE/SHARE", NO_LOCATION)
        };
        let message = format!("{clause} in a recursive query is not implemented");
        Err(self.error(sqlstate::FEATURE_NOT_SUPPORTED, location, message))
    }

    /// Rewords the error of a write in WITH RECURSIVE that has failed because it reads itself.
    pub(super) fn if_recursive(&self, cte: &protobuf::CommonTableExpr, error: Error) -> Error {
        let name = &cte.ctename;
        if error.message != format!("relation \"{name}\" does not exist") {
            return error;
        }
        let message =
            format!("recursive query \"{name}\" must not contain data-modifying statements");
        self.error(INVALID_RECURSION, cte.location, message)
    }
}

impl CteScope {
    fn open(&mut self, at: usize, refusal: Option<Refusal>) {
        let opened = self.visible.get_mut(at).and_then(|cte| cte.opened.as_mut());
        opened.expect("the WITH query is being bound").refusal = refusal;
    }
}

impl Binder<'_> {
    /// Binds one query of a WITH RECURSIVE, after the queries of its own nested WITH.
    pub(super) fn maybe_recursive(
        &mut self,
        cte: &protobuf::CommonTableExpr,
        with: &mut Vec<Cte>,
    ) -> Result<()> {
        let (node, select) = self.context.cte_select(cte)?;
        let (number, at) = (self.range_table.next_cte, self.ctes.visible.len());
        self.range_table.next_cte += 1;
        let opened = OpenRecursion {
            refusal: Some(Refusal::Form(cte.location)),
            references: 0,
            added_columns: 0,
        };
        let name = cte.ctename.clone();
        let (columns, opened) = (Vec::new(), Some(opened));
        self.ctes.visible.push(NamedCte { name, number, columns, has_rows: true, opened });
        let (selected, recursion) = if select.op() == Operation::SetopUnion {
            self.in_subquery(|binder| binder.recursive_union(cte, select, (at, &mut *with)))?
        } else {
            (self.inner_select(node, true)?, None)
        };
        if recursion.is_none() {
            refuse_clauses(&self.context, cte)?;
        }
        self.ctes.visible.truncate(at);
        self.name_query(cte, number, selected.columns)?;
        let is_materialized = super::with::is_materialized(cte);
        with.push(Cte { number, query: selected.query, recursion, is_materialized });
        Ok(())
    }

    /// Binds a UNION that may reference itself. Without a self-reference it is an ordinary UNION.
    fn recursive_union(
        &mut self,
        cte: &protobuf::CommonTableExpr,
        select: &protobuf::SelectStmt,
        (at, with): (usize, &mut Vec<Cte>),
    ) -> Result<(BoundSelect, Option<Recursion>)> {
        refuse_absent_clauses(select)?;
        self.ctes.open(at, Some(Refusal::Within("a subquery")));
        // The nested WITH queries get their own numbers, and both sides can reference them.
        with.extend(self.with_clause(select.with_clause.as_ref())?);
        self.ctes.open(at, Some(Refusal::Within("its non-recursive term")));
        let left = self.arm(select.larg.as_deref())?;
        let mut result_columns = left.selected.columns.clone();
        for column in result_columns.iter_mut().filter(|column| column.ty == TypeId::UNKNOWN) {
            (column.ty, column.typmod) = (TypeId::TEXT, NO_TYPMOD);
        }
        let mut columns = result_columns.clone();
        let named = ("WITH query", cte.ctename.as_str());
        self.at(cte.location, rename(&mut columns, &cte.aliascolnames, named))?;
        let traversal = Traversal::of(self, cte, select, &columns)?;
        columns.extend(traversal.columns());
        let added_columns = traversal.columns().len();
        self.ctes.visible[at].columns = columns;
        self.ctes.visible[at].opened =
            Some(OpenRecursion { refusal: None, references: 0, added_columns });
        let right = self.arm(select.rarg.as_deref())?;
        let opened = self.ctes.visible.get(at).and_then(|cte| cte.opened);
        if opened.is_none_or(|opened| opened.references == 0) {
            refuse_locking(&select.locking_clause, "is not allowed with UNION/INTERSECT/EXCEPT")?;
            let arm = self.combine_arms(select, left, right)?;
            let BoundSelect { query, columns } =
                self.apply_order_and_limit(select, arm.selected, true)?;
            let query = super::counts::compute_outside(self, query, &columns)?;
            return Ok((BoundSelect { query, columns }, None));
        }
        self.context.refuse_arrangement(select)?;
        if !select.all {
            crate::bind::expr::collation::clauses::check_compared("UNION", &result_columns)?;
        }
        let (query, right) = self.recursive_sides(&cte.ctename, &result_columns, (left, right))?;

        // A value that lacks its column's domain can reach any column in a later round.
        let is_violated =
            result_columns.iter().zip(&right.selected.columns).any(|(first, next)| {
                first.declared.domain().is_some() && first.declared != next.declared
            });
        for (column, next) in result_columns.iter_mut().zip(&right.selected.columns) {
            column.declared = match column.declared.or(next.declared, self.context.catalog) {
                DeclaredType::Domain(_) if is_violated => DeclaredType::Mixed,
                DeclaredType::Row(_) if column.declared != next.declared => DeclaredType::Base,
                shared => shared,
            };
        }
        result_columns.extend(traversal.columns());
        let query = traversal.first_rows(self, query.selected);
        let next = traversal.next_rows(self, right.selected, self.ctes.visible[at].number)?;
        Ok((
            BoundSelect { query, columns: result_columns },
            Some(Recursion { all: select.all, query: next }),
        ))
    }

    /// Coerces the recursive term to the column types of the non-recursive term.
    ///
    /// # Errors
    /// `42804` or `42P21` if the common type or collation differs from that of the non-recursive
    /// term.
    fn recursive_sides(
        &mut self,
        name: &str,
        wanted: &[RangeColumn],
        (mut left, mut right): (Arm, Arm),
    ) -> Result<(Arm, Arm)> {
        let common = self.common_columns("UNION", &mut left, &mut right)?;
        for (at, (wanted, common)) in wanted.iter().zip(&common).enumerate() {
            let (location, number) =
                (left.locations.get(at).copied().unwrap_or(NO_LOCATION), at + 1);
            if (wanted.ty, wanted.typmod) != (common.ty, common.typmod) {
                let (non_recursive, overall) = (
                    self.resolver().type_name_with_modifier(wanted.ty, wanted.typmod),
                    self.resolver().type_name_with_modifier(common.ty, common.typmod),
                );
                let message = format!(
                    "recursive query \"{name}\" column {number} has type {non_recursive} in non-recursive term \
                     but type {overall} overall"
                );
                let hint = "Cast the output of the non-recursive term to the correct type.";
                return Err(self
                    .error(sqlstate::DATATYPE_MISMATCH, location, message)
                    .with_hint(hint));
            }
            if resolved(&self.context, wanted.collation).collator()
                != resolved(&self.context, common.collation).collator()
            {
                let (non_recursive, overall) = (wanted.collation.name(), common.collation.name());
                let message = format!(
                    "recursive query \"{name}\" column {number} has collation \"{non_recursive}\" in \
                     non-recursive term but collation \"{overall}\" overall"
                );
                let hint = "Use the COLLATE clause to set the collation of the non-recursive term.";
                return Err(self
                    .error(sqlstate::COLLATION_MISMATCH, location, message)
                    .with_hint(hint));
            }
        }
        Ok((left, right))
    }

    /// Binds a part of a query in which enclosing recursive queries may not reference themselves.
    /// With `overrides`, `construct` replaces the construct named by an enclosing restriction.
    pub(crate) fn not_recursive<T>(
        &mut self,
        (construct, overrides): (&'static str, bool),
        bind: impl FnOnce(&mut Self) -> Result<T>,
    ) -> Result<T> {
        let before: Vec<Option<OpenRecursion>> =
            self.ctes.visible.iter().map(|cte| cte.opened).collect();
        for opened in self.ctes.visible.iter_mut().filter_map(|cte| cte.opened.as_mut()) {
            if opened.refusal.is_none()
                || overrides && matches!(opened.refusal, Some(Refusal::Within(_)))
            {
                opened.refusal = Some(Refusal::Within(construct));
            }
        }
        let bound = bind(self);
        for (cte, before) in self.ctes.visible.iter_mut().zip(before) {
            if let (Some(opened), Some(before)) = (&mut cte.opened, before) {
                opened.refusal = before.refusal;
            }
        }
        bound
    }

    /// Records a reference to a WITH query. Returns whether it is a self-reference.
    ///
    /// # Errors
    /// `42P19` for an invalid self-reference.
    pub(super) fn note_recursion(&mut self, at: usize, location: i32) -> Result<bool> {
        let cte = self.ctes.visible.get_mut(at).expect("the WITH query is in scope");
        let Some(opened) = &mut cte.opened else { return Ok(false) };
        opened.references += 1;
        let name = &cte.name;
        let (message, location) = match opened.refusal {
            Some(Refusal::Form(query_location)) => {
                let form = "non-recursive-term UNION [ALL] recursive-term";
                (
                    format!("recursive query \"{name}\" does not have the form {form}"),
                    query_location,
                )
            }
            Some(Refusal::Within(construct)) => {
                let what = format!("recursive reference to query \"{name}\"");
                (format!("{what} must not appear within {construct}"), location)
            }
            None if opened.references > 1 => {
                let what = format!("recursive reference to query \"{name}\"");
                (format!("{what} must not appear more than once"), location)
            }
            None => return Ok(true),
        };
        Err(self.error(INVALID_RECURSION, location, message))
    }
}

/// The unqualified relation names in a WITH query.
fn names_in(cte: &protobuf::CommonTableExpr) -> Set<&str> {
    let Some(query) = node_of(cte.ctequery.as_deref()) else { return Set::new() };
    let nodes = query.nodes().into_iter();
    let names = nodes.filter_map(|(node, ..)| match node {
        NodeRef::RangeVar(range) if range.schemaname.is_empty() => Some(range.relname.as_str()),
        _ => None,
    });
    names.collect()
}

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
use super::nested::{Selected, rename};
use super::select::refuse_absent_clauses;
use super::set::Arm;
use super::traversal::{Traversal, refuse_clauses};
use super::with::Named;
use crate::bind::expr::collation::resolved;
use crate::bind::expr::domains::{LOST, shared_domain};
use crate::bind::expr::location_of;
use crate::bind::scope::RangeColumn;
use crate::bind::{Binder, inner};

/// `42P19`
pub(in crate::bind) const INVALID_RECURSION: SqlState = SqlState(*b"42P19");

/// The state of a recursive WITH query while its own body is being bound.
#[derive(Clone, Copy)]
pub(in crate::bind) struct Opened {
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

impl Binder<'_> {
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
        let mut left: Vec<_> =
            queries.into_iter().map(|common| (common, names_in(common))).collect();
        let mut ordered = Vec::with_capacity(left.len());
        while let Some((first, _)) = left.first() {
            let is_free = |(common, named): &(&protobuf::CommonTableExpr, Set<&str>)| {
                let mut others = left.iter().map(|(other, _)| other.ctename.as_str());
                !others.any(|other| other != common.ctename && named.contains(other))
            };
            let Some(free) = left.iter().position(is_free) else {
                let message = "mutual recursion between WITH items is not implemented";
                return Err(self.error(sqlstate::FEATURE_NOT_SUPPORTED, first.location, message));
            };
            ordered.push(left.remove(free).0);
        }
        Ok(ordered)
    }

    /// Binds one query of a WITH RECURSIVE, after the queries of its own nested WITH.
    pub(super) fn maybe_recursive(
        &mut self,
        common: &protobuf::CommonTableExpr,
        with: &mut Vec<Cte>,
    ) -> Result<()> {
        let (node, select) = self.common_select(common)?;
        let (number, at) = (self.next_common, self.common.len());
        self.next_common += 1;
        let opened = Opened {
            refusal: Some(Refusal::Form(common.location)),
            references: 0,
            added_columns: 0,
        };
        let name = common.ctename.clone();
        let (columns, opened) = (Vec::new(), Some(opened));
        self.common.push(Named { name, number, columns, has_rows: true, opened });
        let (selected, recursion) = if select.op() == Operation::SetopUnion {
            self.inside(|binder| binder.recursive_union(common, select, (at, &mut *with)))?
        } else {
            (self.inner_select(node, true)?, None)
        };
        if recursion.is_none() {
            refuse_clauses(self, common)?;
        }
        self.common.truncate(at);
        self.name_query(common, number, selected.columns)?;
        let is_materialized = super::with::is_materialized(common);
        with.push(Cte { number, query: selected.query, recursion, is_materialized });
        Ok(())
    }

    /// Binds a UNION that may reference itself. Without a self-reference it is an ordinary UNION.
    fn recursive_union(
        &mut self,
        common: &protobuf::CommonTableExpr,
        select: &protobuf::SelectStmt,
        (at, with): (usize, &mut Vec<Cte>),
    ) -> Result<(Selected, Option<Recursion>)> {
        refuse_absent_clauses(select)?;
        self.open(at, Some(Refusal::Within("a subquery")));
        // The nested WITH queries get their own numbers, and both sides can reference them.
        with.extend(self.with_clause(select.with_clause.as_ref())?);
        self.open(at, Some(Refusal::Within("its non-recursive term")));
        let left = self.arm(select.larg.as_deref())?;
        let mut shown = left.selected.columns.clone();
        for column in shown.iter_mut().filter(|column| column.ty == TypeId::UNKNOWN) {
            (column.ty, column.typmod) = (TypeId::TEXT, NO_TYPMOD);
        }
        let mut columns = shown.clone();
        let named = ("WITH query", common.ctename.as_str());
        self.at(common.location, rename(&mut columns, &common.aliascolnames, named))?;
        let traversal = Traversal::of(self, common, select, &columns)?;
        columns.extend(traversal.columns());
        let added_columns = traversal.columns().len();
        self.common[at].columns = columns;
        self.common[at].opened = Some(Opened { refusal: None, references: 0, added_columns });
        let right = self.arm(select.rarg.as_deref())?;
        let opened = self.common.get(at).and_then(|common| common.opened);
        if opened.is_none_or(|opened| opened.references == 0) {
            refuse_locking(&select.locking_clause, "is not allowed with UNION/INTERSECT/EXCEPT")?;
            let arm = self.joined(select, left, right)?;
            let Selected { query, columns } = self.arranged(select, arm.selected, true)?;
            let query = super::counts::compute_outside(self, query, &columns)?;
            return Ok((Selected { query, columns }, None));
        }
        self.refuse_arrangement(select)?;
        if !select.all {
            crate::bind::expr::collation::clauses::check_compared("UNION", &shown)?;
        }
        let (query, right) = self.recursive_sides(&common.ctename, &shown, (left, right))?;

        // A value that lacks its column's domain can reach any column in a later round.
        let is_violated = shown.iter().zip(&right.selected.columns).any(|(first, next)| {
            first.domain.is_some_and(|it| it != LOST) && first.domain != next.domain
        });
        for (column, next) in shown.iter_mut().zip(&right.selected.columns) {
            column.domain = shared_domain(column.domain, next.domain)
                .map(|it| if is_violated { LOST } else { it });
            column.row_type = column.row_type.filter(|it| Some(*it) == next.row_type);
        }
        shown.extend(traversal.columns());
        let query = traversal.first_rows(self, query.selected);
        let next = traversal.next_rows(self, right.selected, self.common[at].number)?;
        Ok((Selected { query, columns: shown }, Some(Recursion { all: select.all, query: next })))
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
        let found = self.common_columns("UNION", &mut left, &mut right)?;
        for (at, (wanted, found)) in wanted.iter().zip(&found).enumerate() {
            let (place, number) = (left.locations.get(at).copied().unwrap_or(-1), at + 1);
            if (wanted.ty, wanted.typmod) != (found.ty, found.typmod) {
                let (own, overall) = (
                    self.called_with(wanted.ty, wanted.typmod),
                    self.called_with(found.ty, found.typmod),
                );
                let message = format!(
                    "recursive query \"{name}\" column {number} has type {own} in non-recursive term \
                     but type {overall} overall"
                );
                let hint = "Cast the output of the non-recursive term to the correct type.";
                return Err(self
                    .error(sqlstate::DATATYPE_MISMATCH, place, message)
                    .with_hint(hint));
            }
            if resolved(self, wanted.collation).collator()
                != resolved(self, found.collation).collator()
            {
                let (own, overall) = (wanted.collation.name(), found.collation.name());
                let message = format!(
                    "recursive query \"{name}\" column {number} has collation \"{own}\" in \
                     non-recursive term but collation \"{overall}\" overall"
                );
                let hint = "Use the COLLATE clause to set the collation of the non-recursive term.";
                return Err(self
                    .error(sqlstate::COLLATION_MISMATCH, place, message)
                    .with_hint(hint));
            }
        }
        Ok((left, right))
    }

    /// Refuses ORDER BY, LIMIT, OFFSET and locking clauses in a recursive query.
    fn refuse_arrangement(&self, select: &protobuf::SelectStmt) -> Result<()> {
        let at = |node| inner(node).map_or(-1, location_of);
        let (clause, location) = if let Some(first) = select.sort_clause.first() {
            ("ORDER BY", super::select::sorted_at(inner(Some(first))))
        } else if select.limit_offset.is_some() {
            ("OFFSET", at(select.limit_offset.as_deref()))
        } else if select.limit_count.is_some() {
            ("LIMIT", at(select.limit_count.as_deref()))
        } else if select.locking_clause.is_empty() {
            return Ok(());
        } else {
            ("FOR UPDATE/SHARE", -1)
        };
        let message = format!("{clause} in a recursive query is not implemented");
        Err(self.error(sqlstate::FEATURE_NOT_SUPPORTED, location, message))
    }

    fn open(&mut self, at: usize, refusal: Option<Refusal>) {
        let opened = self.common.get_mut(at).and_then(|common| common.opened.as_mut());
        opened.expect("the WITH query is being bound").refusal = refusal;
    }

    /// Binds a part of a query in which enclosing recursive queries may not reference themselves.
    /// With `decides`, `place` overrides the construct named by an enclosing restriction.
    pub(in crate::bind) fn not_recursive<T>(
        &mut self,
        (place, decides): (&'static str, bool),
        bind: impl FnOnce(&mut Self) -> Result<T>,
    ) -> Result<T> {
        let before: Vec<Option<Opened>> = self.common.iter().map(|common| common.opened).collect();
        for opened in self.common.iter_mut().filter_map(|common| common.opened.as_mut()) {
            if opened.refusal.is_none()
                || decides && matches!(opened.refusal, Some(Refusal::Within(_)))
            {
                opened.refusal = Some(Refusal::Within(place));
            }
        }
        let bound = bind(self);
        for (common, before) in self.common.iter_mut().zip(before) {
            if let (Some(opened), Some(before)) = (&mut common.opened, before) {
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
        let common = self.common.get_mut(at).expect("the WITH query is in scope");
        let Some(opened) = &mut common.opened else { return Ok(false) };
        opened.references += 1;
        let name = &common.name;
        let (message, location) = match opened.refusal {
            Some(Refusal::Form(own)) => {
                let form = "non-recursive-term UNION [ALL] recursive-term";
                (format!("recursive query \"{name}\" does not have the form {form}"), own)
            }
            Some(Refusal::Within(place)) => {
                let what = format!("recursive reference to query \"{name}\"");
                (format!("{what} must not appear within {place}"), location)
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
fn names_in(common: &protobuf::CommonTableExpr) -> Set<&str> {
    let Some(query) = inner(common.ctequery.as_deref()) else { return Set::new() };
    let nodes = query.nodes().into_iter();
    let names = nodes.filter_map(|(node, ..)| match node {
        NodeRef::RangeVar(range) if range.schemaname.is_empty() => Some(range.relname.as_str()),
        _ => None,
    });
    names.collect()
}

impl Binder<'_> {
    /// Rewords the error of a write in WITH RECURSIVE that has failed because it reads itself.
    pub(super) fn if_recursive(&self, common: &protobuf::CommonTableExpr, error: Error) -> Error {
        let name = &common.ctename;
        if error.message != format!("relation \"{name}\" does not exist") {
            return error;
        }
        let message =
            format!("recursive query \"{name}\" must not contain data-modifying statements");
        self.error(INVALID_RECURSION, common.location, message)
    }
}

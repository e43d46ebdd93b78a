//! Traversals that read or modify bound queries.
//!
//! An expression's operands include a subquery's outer references, but not the subquery itself.
//! Likewise, a walk over a query covers its expressions and those of its *parts*, which share its
//! outer rows. Only `for_each_query` descends into subqueries.

use phantom_functions::catalog;
use phantom_types::signature::Volatility;
use phantom_types::{Category, TypeId};

use super::nested::Rows;
use super::{Command, Expr, ExprKind, JoinTree, Query};

/// Defines the traversals, once for shared and once for mutable references.
macro_rules! walks {
    (
        $operands:ident, $exprs:ident, $parts:ident, $queries:ident, $in_expr:ident,
        $iter:ident, $as_ref:ident, $offset:ident, [$($life:lifetime)?], [$($mutable:tt)?]
    ) => {
        impl Expr {
            /// Calls `visit` for each direct operand.
            pub fn $operands<$($life)?>(
                &$($life)? $($mutable)? self,
                visit: &mut dyn FnMut(&$($life)? $($mutable)? Expr),
            ) {
                match &$($mutable)? self.kind {
                    ExprKind::Const(_)
                    | ExprKind::Param(_)
                    | ExprKind::Column { .. }
                    | ExprKind::GroupKey(_)
                    | ExprKind::AggregateRef(_)
                    | ExprKind::Previous => {}
                    ExprKind::Call(_, of)
                    | ExprKind::Pure(_, of)
                    | ExprKind::And(of)
                    | ExprKind::Or(of)
                    | ExprKind::Coalesce(of)
                    | ExprKind::Steps(of)
                    | ExprKind::Extreme { of, .. } => of.$iter().for_each(visit),
                    ExprKind::CastByText(of)
                    | ExprKind::Relabel(of)
                    | ExprKind::Collate(_, of)
                    | ExprKind::Not(of)
                    | ExprKind::Is(_, of) => visit(of),
                    ExprKind::Distinct(_, left, right)
                    | ExprKind::NullIf(_, left, right)
                    | ExprKind::AnyOf { needle: left, array: right, .. } => {
                        visit(left);
                        visit(right);
                    }
                    ExprKind::Case { whens, otherwise } => {
                        for (condition, value) in whens {
                            visit(condition);
                            visit(value);
                        }
                        if let Some(otherwise) = otherwise {
                            visit(otherwise);
                        }
                    }
                    ExprKind::In { needle, list, .. } => {
                        visit(needle);
                        list.$iter().for_each(visit);
                    }
                    ExprKind::Subquery(subquery) => {
                        let outer = subquery.nested.outer.$iter();
                        outer.for_each(|outer| visit(&$($mutable)? outer.value));
                    }
                }
            }
        }

        impl Query {
            /// Calls `visit` for each expression of its own, not for their operands.
            pub fn $exprs<$($life)?>(
                &$($life)? $($mutable)? self,
                visit: &mut dyn FnMut(&$($life)? $($mutable)? Expr),
            ) {
                match &$($mutable)? self.command {
                    Command::Select
                    | Command::Delete
                    | Command::Enforce(_)
                    | Command::Settle(_)
                    | Command::Analyze(_) => {}
                    Command::Insert(insert) => {
                        insert.rows.$iter().flatten().for_each(&mut *visit);
                        if let Some(update) = &$($mutable)? insert.update {
                            update.assignments.$iter().for_each(|(_, value)| visit(value));
                            update.filter.$iter().for_each(&mut *visit);
                        }
                    }
                    Command::Update { assignments } => {
                        for (_, value) in assignments.$iter() {
                            visit(value);
                        }
                    }
                }
                let mut pending: Vec<_> = self.from.$iter().collect();
                while let Some(tree) = pending.pop() {
                    match tree {
                        JoinTree::Relation(_) => {}
                        JoinTree::Join { left, right, on, .. } => {
                            pending.extend([left.$as_ref(), right.$as_ref()]);
                            on.$iter().for_each(&mut *visit);
                        }
                        JoinTree::Derived(derived) => match &$($mutable)? derived.rows {
                            Rows::Query(nested) => {
                                let outer = nested.outer.$iter();
                                outer.for_each(|outer| visit(&$($mutable)? outer.value));
                            }
                            Rows::Values(rows) => rows.$iter().flatten().for_each(&mut *visit),
                            Rows::Calls { of, .. } => {
                                of.$iter().flat_map(|call| call.arguments.$iter()).for_each(&mut *visit);
                            }
                            Rows::Set { .. } | Rows::Cte(_) | Rows::Gathered(_) => {}
                        },
                    }
                }
                if let Some(grouping) = &$($mutable)? self.grouping {
                    grouping.keys.$iter().for_each(&mut *visit);
                    grouping.having.$iter().for_each(&mut *visit);
                    for aggregate in &$($mutable)? grouping.aggregates {
                        aggregate.arguments.$iter().for_each(&mut *visit);
                        aggregate.keys.$iter().for_each(&mut *visit);
                        aggregate.filter.$iter().for_each(&mut *visit);
                    }
                }
                for window in self.windows.$iter() {
                    window.partition.$iter().for_each(&mut *visit);
                    window.order.$iter().for_each(&mut *visit);
                    window.frame.start.$offset().into_iter().for_each(&mut *visit);
                    window.frame.end.$offset().into_iter().for_each(&mut *visit);
                    for call in window.calls.$iter() {
                        call.arguments.$iter().for_each(&mut *visit);
                        call.filter.$iter().for_each(&mut *visit);
                    }
                }
                self.targets.$iter().for_each(|target| visit(&$($mutable)? target.expr));
                self.filter.$iter().for_each(&mut *visit);
                self.checks.$iter().for_each(|check| visit(&$($mutable)? check.condition));
                self.generated.$iter().for_each(|(_, value)| visit(value));
                for of in self.dependents.$iter() {
                    of.generated.$iter().for_each(|(_, value)| visit(value));
                    of.checks.$iter().for_each(|check| visit(&$($mutable)? check.condition));
                    of.defaults.$iter().for_each(|(_, value)| visit(value));
                }
                self.limit.$iter().for_each(&mut *visit);
                self.offset.$iter().for_each(&mut *visit);
            }

            /// Calls `visit` for each query that is a part of it: those of WITH and of set operations.
            pub fn $parts<$($life)?>(
                &$($life)? $($mutable)? self,
                visit: &mut dyn FnMut(&$($life)? $($mutable)? Query),
            ) {
                for common in self.with.$iter() {
                    visit(&$($mutable)? common.query);
                    common.recursion.$iter().for_each(|of| visit(&$($mutable)? of.query));
                }
                let mut pending: Vec<_> = self.from.$iter().collect();
                while let Some(tree) = pending.pop() {
                    match tree {
                        JoinTree::Relation(_) => {}
                        JoinTree::Join { left, right, .. } => {
                            pending.extend([left.$as_ref(), right.$as_ref()]);
                        }
                        JoinTree::Derived(derived) => {
                            if let Rows::Set { of, .. } = &$($mutable)? derived.rows {
                                of.$iter().for_each(&mut *visit);
                            }
                        }
                    }
                }
            }

            /// Calls `visit` for each query that is directly inside this one: its parts, and those of
            /// FROM and of expressions.
            pub fn $queries<$($life)?>(
                &$($life)? $($mutable)? self,
                visit: &mut dyn FnMut(&$($life)? $($mutable)? Query),
            ) {
                self.$parts(visit);
                self.$exprs(&mut |expr| $in_expr(expr, visit));
                let mut pending: Vec<_> = self.from.$iter().collect();
                while let Some(tree) = pending.pop() {
                    match tree {
                        JoinTree::Relation(_) => {}
                        JoinTree::Join { left, right, .. } => {
                            pending.extend([left.$as_ref(), right.$as_ref()]);
                        }
                        JoinTree::Derived(derived) => {
                            if let Rows::Query(nested) = &$($mutable)? derived.rows {
                                visit(&$($mutable)? nested.query);
                            }
                        }
                    }
                }
            }
        }

        fn $in_expr<$($life)?>(
            expr: &$($life)? $($mutable)? Expr,
            visit: &mut dyn FnMut(&$($life)? $($mutable)? Query),
        ) {
            if let ExprKind::Subquery(subquery) = &$($mutable)? expr.kind {
                visit(&$($mutable)? subquery.nested.query);
            }
            expr.$operands(&mut |operand| $in_expr(operand, visit));
        }
    };
}

walks!(
    for_each_operand, for_each_expr, for_each_part, for_each_query, in_expr,
    iter, as_ref, offset, ['a], []
);
walks!(
    for_each_operand_mut, for_each_expr_mut, for_each_part_mut, for_each_query_mut, in_expr_mut,
    iter_mut, as_mut, offset_mut, [], [mut]
);

impl Expr {
    /// Whether it calls a volatile function, or a routine that the session runs.
    pub fn may_be_volatile(&self) -> bool {
        self.any(&mut |expr| {
            matches!(expr.kind, ExprKind::Call(super::FIRST_SESSION_CALL.., _))
                || expr.is_volatile_node()
        })
    }
}

impl Expr {
    /// Whether its value depends only on the row, and not on the time or the session.
    pub fn is_immutable(&self) -> bool {
        !self.any(&mut Self::is_mutable_node)
    }

    /// Whether it depends on more than its operands and the row.
    pub fn is_mutable_node(&self) -> bool {
        let is_settled = |oid: &u32| {
            let procedure = catalog::procedure(*oid);
            procedure.is_some_and(|procedure| procedure.volatility == Volatility::Immutable)
        };
        // The text form of times and of OID aliases depends on settings and on the catalog. Arrays
        // may hold either.
        let is_of_session = |ty: TypeId| {
            matches!(ty.category(), Category::DateTime | Category::TimeSpan)
                || ty.is_registered()
                || ty.is_row()
                || ty.is_array() && !ty.is_vector()
        };
        match &self.kind {
            ExprKind::Call(oid, _)
            | ExprKind::Distinct(oid, ..)
            | ExprKind::NullIf(oid, ..)
            | ExprKind::In { equal: oid, .. }
            | ExprKind::AnyOf { procedure: oid, .. } => !is_settled(oid),
            ExprKind::CastByText(of) => {
                !of.ty.is_styleless() && is_of_session(of.ty) || is_of_session(self.ty)
            }
            ExprKind::Pure(pure, _) => pure.volatility != Volatility::Immutable,
            ExprKind::Param(_) | ExprKind::Subquery(_) => true,
            _ => false,
        }
    }

    /// Whether it reads `IS_UPDATED`.
    pub fn reads_is_updated(&self) -> bool {
        self.any(&mut |expr| {
            matches!(expr.kind, ExprKind::Column { attnum: super::IS_UPDATED, .. })
        })
    }

    /// Whether it is the condition of TABLESAMPLE REPEATABLE on a table without a primary key.
    pub fn is_sample_by_row_key(&self) -> bool {
        let is_key =
            |expr: &Self| matches!(expr.kind, ExprKind::Column { attnum: super::ROW_KEY, .. });
        matches!(&self.kind, ExprKind::Call(catalog::IS_SAMPLED, of) if of.iter().any(is_key))
    }
}

impl Query {
    /// The relations of the tables that it and the queries inside it scan.
    pub fn scanned(&self) -> phantom_base::Set<u16> {
        let mut found = phantom_base::Set::new();
        let mut pending: Vec<&JoinTree> = self.from.iter().collect();
        while let Some(tree) = pending.pop() {
            match tree {
                JoinTree::Relation(relation) => _ = found.insert(*relation),
                JoinTree::Join { left, right, .. } => pending.extend([left.as_ref(), right]),
                JoinTree::Derived(_) => {}
            }
        }
        self.for_each_query(&mut |inside| found.append(&mut inside.scanned()));
        found
    }

    /// Whether it contains another query.
    pub fn is_nested(&self) -> bool {
        let mut found = false;
        self.for_each_query(&mut |_| found = true);
        found
    }

    /// Whether any of its expressions calls a volatile function, or a routine that the session runs.
    pub fn may_be_volatile(&self) -> bool {
        let mut found = self.has_set_call_from(super::FIRST_SESSION_CALL);
        self.for_each_expr(&mut |expr| found = found || expr.may_be_volatile());
        self.for_each_query(&mut |query| found = found || query.may_be_volatile());
        found
    }
}

//! GROUP BY: expressions above the grouping may refer only to its keys and aggregates.

use phantom_base::{Result, Set, sqlstate};
use phantom_ir::bound::{Expr, ExprKind, Nested};
use phantom_types::TypeId;

use super::grouping_sets::GroupBy;
use super::select::{GROUPED_MAX, too_many_targets};
use crate::bind::Binder;

/// The keys of a grouping while targets are rewritten to them.
pub(crate) struct GroupKeys {
    /// The grouping keys. Columns that the keys determine functionally are appended.
    pub exprs: Vec<Expr>,
    /// Relations whose whole primary key is among the keys, so that all their columns are functionally
    /// dependent on the keys.
    determined: Set<u16>,
    /// Whether the expression being rewritten is an outer reference of a subquery.
    is_outer_reference: bool,
}

impl Binder<'_> {
    /// Prepares the keys of GROUP BY.
    pub(crate) fn grouping_keys(&self, group: &GroupBy) -> GroupKeys {
        let columns: Set<(u16, u16)> = group
            .keys_of_all_sets()
            .filter_map(|key| match key.kind {
                ExprKind::Column { relation, attnum } => Some((relation, attnum)),
                _ => None,
            })
            .collect();
        let is_determined = |relation: &&u16| {
            let table =
                self.range_table.entries.get(relation).and_then(|range| range.table.as_ref());
            table.is_some_and(|table| {
                let key = &table.primary_key;
                !key.is_empty() && key.iter().all(|attnum| columns.contains(&(**relation, *attnum)))
            })
        };
        let determined = self.level.scope.relations.iter().filter(is_determined).copied().collect();
        GroupKeys { exprs: group.keys.clone(), determined, is_outer_reference: false }
    }

    /// Rewrites an expression over columns to one over groups.
    ///
    /// # Errors
    /// `42803` for a column that is neither grouped nor aggregated.
    pub(super) fn over_groups(&self, expr: Expr, keys: &mut GroupKeys) -> Result<Expr> {
        // A constant key is NULL in a grouping set that lacks it, and an equal operand is not.
        if matches!(expr.kind, ExprKind::Const(_)) { Ok(expr) } else { self.as_key(expr, keys) }
    }

    /// Like `over_groups`, for a whole target: that may be a constant key.
    pub(super) fn as_key(&self, expr: Expr, keys: &mut GroupKeys) -> Result<Expr> {
        if let Some(at) = keys.exprs.iter().position(|key| *key == expr) {
            return key_reference(at, &expr);
        }
        let Expr { kind, ty, typmod } = expr;
        let mut each = |operands: Vec<Expr>| -> Result<Vec<Expr>> {
            operands.into_iter().map(|expr| self.over_groups(expr, keys)).collect()
        };
        let kind = match kind {
            // A column of an enclosing query is constant across all groups.
            kind @ ExprKind::Column { relation, .. }
                if !self.level.scope.relations.contains(&relation) =>
            {
                kind
            }
            ExprKind::Column { relation, attnum } => {
                return self.determined_column(relation, attnum, keys);
            }
            kind @ (ExprKind::Const(_)
            | ExprKind::Param(_)
            | ExprKind::AggregateRef(_)
            | ExprKind::GroupKey(_)
            | ExprKind::Previous) => kind,
            ExprKind::Call(procedure, operands) => ExprKind::Call(procedure, each(operands)?),
            ExprKind::Pure(pure, operands) => ExprKind::Pure(pure, each(operands)?),
            ExprKind::And(operands) => ExprKind::And(each(operands)?),
            ExprKind::Or(operands) => ExprKind::Or(each(operands)?),
            ExprKind::Coalesce(operands) => ExprKind::Coalesce(each(operands)?),
            ExprKind::Steps(operands) => ExprKind::Steps(each(operands)?),
            ExprKind::Extreme { greatest, of: operands } => {
                ExprKind::Extreme { greatest, of: each(operands)? }
            }
            ExprKind::CastByText(operand) => ExprKind::CastByText(self.boxed_over(operand, keys)?),
            ExprKind::Relabel(operand) => ExprKind::Relabel(self.boxed_over(operand, keys)?),
            ExprKind::Collate(collate, operands) => {
                ExprKind::Collate(collate, self.boxed_over(operands, keys)?)
            }
            ExprKind::Not(operand) => ExprKind::Not(self.boxed_over(operand, keys)?),
            ExprKind::Is(test, operands) => ExprKind::Is(test, self.boxed_over(operands, keys)?),
            ExprKind::Distinct(equal, left, right) => ExprKind::Distinct(
                equal,
                self.boxed_over(left, keys)?,
                self.boxed_over(right, keys)?,
            ),
            ExprKind::NullIf(equal, left, right) => {
                ExprKind::NullIf(equal, self.boxed_over(left, keys)?, self.boxed_over(right, keys)?)
            }
            ExprKind::Case { whens, otherwise } => {
                let mut rewritten = Vec::with_capacity(whens.len());
                for (condition, value) in whens {
                    let condition = self.over_groups(condition, keys)?;
                    rewritten.push((condition, self.over_groups(value, keys)?));
                }
                let otherwise = otherwise.map(|value| self.boxed_over(value, keys)).transpose()?;
                ExprKind::Case { whens: rewritten, otherwise }
            }
            ExprKind::AnyOf { procedure, all, needle, array } => {
                let needle = self.boxed_over(needle, keys)?;
                ExprKind::AnyOf { procedure, all, needle, array: self.boxed_over(array, keys)? }
            }
            ExprKind::In { equal, needle, list } => {
                let list = each(list)?;
                ExprKind::In { equal, needle: self.boxed_over(needle, keys)?, list }
            }
            ExprKind::Subquery(mut subquery) => {
                self.rewrite_outer_references(&mut subquery.nested, keys)?;
                ExprKind::Subquery(subquery)
            }
        };
        Ok(Expr { kind, ty, typmod })
    }

    /// Rewrites the outer references of a subquery.
    fn rewrite_outer_references(&self, nested: &mut Nested, keys: &mut GroupKeys) -> Result<()> {
        for outer in &mut nested.outer {
            let value = std::mem::replace(&mut outer.value, Expr::null(TypeId::UNKNOWN));
            let (relation, attnum) = (outer.relation, outer.attnum);
            keys.is_outer_reference = value.kind == ExprKind::Column { relation, attnum };
            outer.value = self.over_groups(value, keys)?;
            keys.is_outer_reference = false;
        }
        Ok(())
    }

    #[expect(clippy::boxed_local, reason = "the box is taken apart and made again")]
    fn boxed_over(&self, expr: Box<Expr>, keys: &mut GroupKeys) -> Result<Box<Expr>> {
        self.over_groups(*expr, keys).map(Box::new)
    }

    fn determined_column(&self, relation: u16, attnum: u16, keys: &mut GroupKeys) -> Result<Expr> {
        let range = &self.range_table.entries[&relation];
        let column = range.column(relation, attnum);
        if keys.determined.contains(&relation) {
            self.note_for_printing(|notes| {
                notes.grouping_keys.extend(range.table.as_ref().map(|table| table.oid));
            });
            keys.exprs.push(column.clone());
            return key_reference(keys.exprs.len() - 1, &column);
        }
        let name =
            range.columns.get(usize::from(attnum) - 1).map_or("tableoid", |column| &column.name);
        let name = format!("\"{}.{name}\"", range.name);
        let message = if keys.is_outer_reference {
            format!("subquery uses ungrouped column {name} from outer query")
        } else {
            let demand = "must appear in the GROUP BY clause or be used in an aggregate function";
            format!("column {name} {demand}")
        };
        Err(self.error(
            sqlstate::GROUPING_ERROR,
            self.range_table.used_at(relation, attnum),
            message,
        ))
    }
}

fn key_reference(at: usize, key: &Expr) -> Result<Expr> {
    // The number of keys is limited like that of targets, but determined columns can exceed it.
    let at = u16::try_from(at).map_err(|_| too_many_targets(GROUPED_MAX))?;
    Ok(Expr { kind: ExprKind::GroupKey(at), ty: key.ty, typmod: key.typmod })
}

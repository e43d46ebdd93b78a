//! ON CONFLICT: the conflict target, and the action on the existing row.

use pg_query::protobuf::node::Node;
use pg_query::protobuf::{self, OnConflictAction, SortByDir, SortByNulls};
use phantom_base::sync::Arc;
use phantom_base::{Error, Result, Set, sqlstate};
use phantom_catalog::{Collation, Index, Table};
use phantom_ir::bound::{Checked, DERIVED, Expr, ExprKind, IndexFormulas, Test, Upsert};
use phantom_optimizer::implied::Premises;

use crate::bind::routines::bound_names;
use crate::bind::routines::zones::erase_zones;
use crate::bind::scope::{RangeEntry, Scope};
use crate::bind::stored::formulas::{EXPRESSIONS, PREDICATES};
use crate::bind::stored::{formulas, row_scope};
use crate::bind::{Binder, node_of, strings_of};

const NO_ARBITER: &str =
    "there is no unique or exclusion constraint matching the ON CONFLICT specification";

/// A bound ON CONFLICT clause.
#[derive(Default)]
pub(crate) struct OnConflict {
    /// DO NOTHING: conflicting rows are skipped.
    pub is_skipped: bool,
    /// The arbiter indexes, with 0 for the primary key; empty means all.
    pub arbiters: Vec<u32>,
    /// The DO UPDATE action.
    pub update: Option<Upsert>,
    /// The check that the target's parameters equal the constants in its index's predicate.
    pub guard: Option<Checked>,
}

impl Binder<'_> {
    /// Binds ON CONFLICT, with the target table in scope.
    pub(super) fn on_conflict(
        &mut self,
        clause: &protobuf::OnConflictClause,
        (target, table): (u16, &Arc<Table>),
    ) -> Result<OnConflict> {
        let updates = clause.action() == OnConflictAction::OnconflictUpdate;
        if updates && clause.infer.is_none() {
            let message =
                "ON CONFLICT DO UPDATE requires inference specification or constraint name";
            return Err(self
                .error(sqlstate::SYNTAX_ERROR, clause.location, message)
                .with_hint("For example, ON CONFLICT (column_name)."));
        }
        self.seen.compared.extend(clause.infer.as_ref().map(|_| target));
        let mut parameter_conditions = Vec::new();
        let arbiters = match self.range_table.entries.get(&target).cloned() {
            // Index expressions are compared as expressions over relation 0.
            Some(range) if target != 0 && self.level.written_view.is_none() => {
                row_scope::over_range(self, range, |binder| {
                    binder.arbiters(clause, table, &mut parameter_conditions)
                })?
            }
            _ => self.arbiters(clause, table, &mut parameter_conditions)?,
        };
        if clause.infer.is_some() {
            let indexed = table
                .indexes
                .iter()
                .filter(|index| arbiters.contains(&index.oid))
                .flat_map(Index::reads);
            let key = table
                .primary_key
                .iter()
                .copied()
                .filter(|_| arbiters.is_empty() || arbiters.contains(&0));
            self.seen.columns.read.extend(indexed.chain(key).map(|attnum| (target, attnum)));
        }
        let checked = || {
            table
                .checked_keys()
                .filter(|index| clause.infer.is_none() || arbiters.contains(&index.oid))
        };
        if updates && checked().any(|index| index.exclusion.is_some()) {
            let message = "ON CONFLICT DO UPDATE not supported with exclusion constraints";
            return Err(Error::new(sqlstate::WRONG_OBJECT_TYPE, message));
        }
        if let Some(index) = checked().find(|index| index.deferrable.is_some()) {
            let message = "ON CONFLICT does not support deferrable unique constraints/exclusion constraints as arbiters";
            return Err(Error::new(sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
                .with_table(&table.schema, &table.name)
                .with_constraint(&index.name));
        }
        let witness =
            table.columns.first().map(|column| Expr::column(0, 1, column.ty).is(Test::Null));
        let guard = Expr::all(parameter_conditions).map(|expr| Checked {
            name: "conflict target".to_owned(),
            condition: expr.or_fail(sqlstate::INVALID_COLUMN_REFERENCE, NO_ARBITER, witness),
        });
        if !updates {
            return Ok(OnConflict { is_skipped: true, guard, arbiters, update: None });
        }
        let update = Some(self.do_update(clause, target, table)?);
        Ok(OnConflict { is_skipped: false, arbiters, update, guard })
    }

    /// Binds DO UPDATE, with `excluded` in scope.
    fn do_update(
        &mut self,
        clause: &protobuf::OnConflictClause,
        target: u16,
        table: &Arc<Table>,
    ) -> Result<Upsert> {
        let excluded = DERIVED + self.range_table.next_derived;
        self.range_table.next_derived += 1;
        let named_table = self.level.written_view.as_ref().map_or(table, |view| &view.view);
        let range =
            RangeEntry { table: None, ..RangeEntry::of_table("excluded", named_table.clone()) };
        let excluded_scope = Scope::of(excluded, &range, true);
        self.range_table.entries.insert(excluded, range);
        let table_scope = self.level.scope.clone();
        self.level.scope = table_scope.clone().concat(excluded_scope)?;
        let filter = self.write_filter(clause.where_clause.as_deref())?;
        let (assignments, _) = self.set_clause(&clause.target_list, table)?;
        self.level.scope = table_scope;

        // A default or a trigger may have filled a column of `excluded`, so reading it needs the privilege.
        let named_relation = self.level.written_view.as_ref().map_or(target, |view| view.relation);
        let read = self.seen.columns.read.range((excluded, 0)..(excluded, u16::MAX));
        let read: Vec<_> = read.map(|(_, attnum)| (named_relation, *attnum)).collect();
        self.seen.columns.read.extend(read);

        Ok(Upsert { excluded, assignments, filter })
    }

    /// Resolves the conflict target to unique indexes. `parameter_conditions` receives the conditions on
    /// parameters under which the indexes match.
    fn arbiters(
        &mut self,
        clause: &protobuf::OnConflictClause,
        table: &Arc<Table>,
        parameter_conditions: &mut Vec<Expr>,
    ) -> Result<Vec<u32>> {
        let Some(infer) = &clause.infer else { return Ok(Vec::new()) };

        // ON CONSTRAINT names one index. Zero stands for the primary key.
        if !infer.conname.is_empty() {
            bound_names::note_constraint(self, table, &infer.conname);
            if !table.primary_key.is_empty() && infer.conname == table.primary_key_name {
                return Ok(arbiters_of(table, vec![0]));
            }
            let mut constraints = table.indexes.iter().filter(|index| index.is_constraint);
            if let Some(index) = constraints.find(|index| index.name == infer.conname) {
                return Ok(vec![index.oid]);
            }
            let message = format!(
                "constraint \"{}\" for table \"{}\" does not exist",
                infer.conname, table.name
            );
            return Err(Error::new(sqlstate::UNDEFINED_OBJECT, message));
        }

        // Otherwise bind the listed columns, expressions and predicate.
        let mut conflict_target = ConflictTarget { can_match: true, ..ConflictTarget::default() };
        for element in &infer.index_elems {
            let Some(Node::IndexElem(element)) = node_of(Some(element)) else { continue };
            self.add_conflict_element(element, (infer, table), &mut conflict_target)?;
        }
        if let Some(condition) = node_of(infer.where_clause.as_deref()) {
            conflict_target.condition = Some(index_formula(self, table, condition, PREDICATES)?.0);
        }

        // Every unique index that matches them is an arbiter.
        let is_key = !table.primary_key.is_empty()
            && conflict_target.expressions.is_empty()
            && conflict_target.columns == table.primary_key.iter().copied().collect::<Set<u16>>();
        let mut arbiters: Vec<u32> = is_key.then_some(0).into_iter().collect();
        for index in table
            .indexes
            .iter()
            .filter(|index| index.is_unique || index.is_constraint && index.exclusion.is_none())
        {
            let columns: Set<u16> = index.columns().filter(|column| *column != 0).collect();
            if columns == conflict_target.columns
                && conflict_target.is_met_by(&formulas::formulas_of(self, table, index)?)
            {
                arbiters.push(index.oid);
            }
        }
        if arbiters.is_empty() {
            arbiters.extend(conflict_target.index_for_parameters(
                self,
                table,
                parameter_conditions,
            )?);
        }
        if !conflict_target.can_match || arbiters.is_empty() {
            return Err(Error::new(sqlstate::INVALID_COLUMN_REFERENCE, NO_ARBITER));
        }
        Ok(arbiters_of(table, arbiters))
    }

    /// Adds a column or expression to the conflict target.
    fn add_conflict_element(
        &mut self,
        element: &protobuf::IndexElem,
        (infer, table): (&protobuf::InferClause, &Arc<Table>),
        conflict_target: &mut ConflictTarget,
    ) -> Result<()> {
        let clauses = [
            ("ASC/DESC", element.ordering != SortByDir::SortbyDefault as i32),
            ("NULLS FIRST/LAST", element.nulls_ordering != SortByNulls::SortbyNullsDefault as i32),
        ];
        if let Some((name, _)) = clauses.iter().find(|(_, is_given)| *is_given) {
            let message = format!("{name} is not allowed in ON CONFLICT clause");
            return Err(self.error(sqlstate::INVALID_COLUMN_REFERENCE, infer.location, message));
        }

        // An expression that is only a column counts as that column.
        let element_collation = if let Some(node) = node_of(element.expr.as_deref()) {
            let (expr, collation) = index_formula(self, table, node, EXPRESSIONS)?;
            match expr.kind {
                ExprKind::Column { attnum, .. } => drop(conflict_target.columns.insert(attnum)),
                _ => conflict_target.expressions.push(expr),
            }
            collation
        } else {
            let view = self.level.written_view.as_ref();
            let attnum =
                view.map_or(table, |view| &view.view).attnum(&element.name).ok_or_else(|| {
                    let message = format!("column \"{}\" does not exist", element.name);
                    self.error(sqlstate::UNDEFINED_COLUMN, infer.location, message)
                })?;
            let attnum = view.map_or(Ok(attnum), |view| view.column(attnum))?;
            conflict_target.columns.insert(attnum);
            table.column(attnum).map_or(Collation::Default, |column| column.collation)
        };

        // An explicit collation matches only if it is the element's own.
        if !element.collation.is_empty() {
            let words = strings_of(&element.collation);
            let named = crate::bind::expr::collation::named(self, &words);
            conflict_target.can_match &=
                element_collation.oid() == self.at(infer.location, named)?.oid();
        }
        if !element.opclass.is_empty() {
            let name = strings_of(&element.opclass).join(".");
            return Err(self.unsupported(infer.location, format!("operator class {name}")));
        }
        Ok(())
    }
}

/// Binds an expression of the conflict target in the form that indexes have.
fn index_formula(
    binder: &mut Binder<'_>,
    table: &Arc<Table>,
    node: &Node,
    clause: &'static str,
) -> Result<(Expr, Collation)> {
    let bound = formulas::over_row(binder, node, clause)?;
    let Some(view) = binder.level.written_view.clone() else {
        return formulas::normalized(binder, bound);
    };
    let bound = view.over_row(binder, bound, 0)?;
    row_scope::over_table(binder, table, |binder| formulas::normalized(binder, bound))
}

/// The conflict target, from which arbiter indexes are inferred.
#[derive(Default)]
struct ConflictTarget {
    columns: Set<u16>,
    expressions: Vec<Expr>,
    /// The target's WHERE condition.
    condition: Option<Expr>,
    /// False if no index can match.
    can_match: bool,
}

impl ConflictTarget {
    /// The partial index whose predicate is the target's condition, with constants in place of its parameters.
    fn index_for_parameters(
        &self,
        binder: &mut Binder<'_>,
        table: &Arc<Table>,
        parameter_conditions: &mut Vec<Expr>,
    ) -> Result<Option<u32>> {
        let mut matching_oid = None;
        for index in table.indexes.iter().filter(|index| index.is_unique) {
            let formulas = formulas::formulas_of(binder, table, index)?;
            let (Some(mut condition), Some(predicate)) =
                (self.condition.clone(), &formulas.condition)
            else {
                continue;
            };
            let mut pairs = Vec::new();
            fill_parameters(&mut condition, predicate, &mut pairs);
            let columns: Set<u16> = index.columns().filter(|column| *column != 0).collect();
            let filled = Self {
                condition: Some(condition),
                expressions: self.expressions.clone(),
                ..Self::default()
            };
            if columns != self.columns || !filled.is_met_by(&formulas) {
                continue;
            }
            if matching_oid.replace(index.oid).is_some() {
                return Err(Error::unsupported(
                    "a parameter of ON CONFLICT that chooses among several indexes",
                ));
            }
            for (parameter, constant) in pairs {
                parameter_conditions.push(binder.operator_by_name("=", parameter, constant)?);
            }
        }
        Ok(matching_oid)
    }

    /// Whether an index on the target's columns also matches in its expressions and predicate.
    fn is_met_by(&self, formulas: &IndexFormulas) -> bool {
        let constant = |value: &Expr| match &value.kind {
            ExprKind::Const(value) => Some(value.clone()),
            _ => None,
        };
        let plain = |exprs: &[Expr]| {
            let mut exprs = exprs.to_vec();
            exprs.iter_mut().for_each(erase_zones);
            exprs
        };
        let condition = plain(self.condition.as_slice());
        let conditions: Vec<&Expr> = condition.iter().collect();
        let premises = Premises { conditions: &conditions, constant: &constant };
        let (wanted, indexed) = (plain(&self.expressions), plain(&formulas.expressions));
        wanted.iter().all(|expression| indexed.contains(expression))
            && indexed.iter().all(|expression| wanted.contains(expression))
            && plain(formulas.condition.as_slice())
                .iter()
                .all(|expr| *expr == Expr::truth(true) || premises.imply(expr))
    }
}

/// The arbiters to record. A table with only a primary key needs none.
fn arbiters_of(table: &Table, named: Vec<u32>) -> Vec<u32> {
    if table.indexes.is_empty() && table.partitioning.is_none() { Vec::new() } else { named }
}

/// Replaces each parameter with the constant that a predicate has in its place, and lists those pairs.
fn fill_parameters(condition: &mut Expr, predicate: &Expr, pairs: &mut Vec<(Expr, Expr)>) {
    let has_parameter = condition.any(&mut |node| matches!(node.kind, ExprKind::Param(_)));
    if has_parameter && !condition.reads_columns() && matches!(predicate.kind, ExprKind::Const(_)) {
        return pairs.push((std::mem::replace(condition, predicate.clone()), predicate.clone()));
    }
    let mut predicate_side = predicate.operands().into_iter();
    condition.for_each_operand_mut(&mut |operand| {
        if let Some(predicate_side) = predicate_side.next() {
            fill_parameters(operand, predicate_side, pairs);
        }
    });
}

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
use crate::bind::{Binder, inner, strings_of};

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
        let mut assumed = Vec::new();
        let arbiters = match self.range_table.entries.get(&target).cloned() {
            // Index expressions are compared as expressions over relation 0.
            Some(range) if target != 0 && self.level.written_view.is_none() => {
                row_scope::over_range(self, range, |binder| {
                    binder.arbiters(clause, table, &mut assumed)
                })?
            }
            _ => self.arbiters(clause, table, &mut assumed)?,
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
        let guard = Expr::all(assumed).map(|expr| Checked {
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
        let named = self.level.written_view.as_ref().map_or(table, |view| &view.view);
        let range = RangeEntry { table: None, ..RangeEntry::of_table("excluded", named.clone()) };
        let shown = Scope::of(excluded, &range, true);
        self.range_table.entries.insert(excluded, range);
        let of_table = self.level.scope.clone();
        self.level.scope = of_table.clone().beside(shown)?;
        let filter = self.write_filter(clause.where_clause.as_deref())?;
        let (assignments, _) = self.set_clause(&clause.target_list, table)?;
        self.level.scope = of_table;

        // A default or a trigger may have filled a column of `excluded`, so reading it needs the privilege.
        let own = self.level.written_view.as_ref().map_or(target, |view| view.relation);
        let read = self.seen.columns.read.range((excluded, 0)..(excluded, u16::MAX));
        let read: Vec<_> = read.map(|(_, attnum)| (own, *attnum)).collect();
        self.seen.columns.read.extend(read);

        Ok(Upsert { excluded, assignments, filter })
    }

    /// Resolves the conflict target to unique indexes. `assumed` receives the conditions on parameters under which they fit.
    fn arbiters(
        &mut self,
        clause: &protobuf::OnConflictClause,
        table: &Arc<Table>,
        assumed: &mut Vec<Expr>,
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
        let mut wanted = ConflictTarget { fits: true, ..ConflictTarget::default() };
        for element in &infer.index_elems {
            let Some(Node::IndexElem(element)) = inner(Some(element)) else { continue };
            self.add_wanted(element, (infer, table), &mut wanted)?;
        }
        if let Some(condition) = inner(infer.where_clause.as_deref()) {
            wanted.condition = Some(index_formula(self, table, condition, PREDICATES)?.0);
        }

        // Every unique index that matches them is an arbiter.
        let is_key = !table.primary_key.is_empty()
            && wanted.expressions.is_empty()
            && wanted.columns == table.primary_key.iter().copied().collect::<Set<u16>>();
        let mut arbiters: Vec<u32> = is_key.then_some(0).into_iter().collect();
        for index in table
            .indexes
            .iter()
            .filter(|index| index.is_unique || index.is_constraint && index.exclusion.is_none())
        {
            let columns: Set<u16> = index.columns().filter(|column| *column != 0).collect();
            if columns == wanted.columns
                && wanted.is_met_by(&formulas::formulas_of(self, table, index)?)
            {
                arbiters.push(index.oid);
            }
        }
        if arbiters.is_empty() {
            arbiters.extend(wanted.index_for_parameters(self, table, assumed)?);
        }
        if !wanted.fits || arbiters.is_empty() {
            return Err(Error::new(sqlstate::INVALID_COLUMN_REFERENCE, NO_ARBITER));
        }
        Ok(arbiters_of(table, arbiters))
    }

    /// Adds a column or expression of the conflict target to `wanted`.
    fn add_wanted(
        &mut self,
        element: &protobuf::IndexElem,
        (infer, table): (&protobuf::InferClause, &Arc<Table>),
        wanted: &mut ConflictTarget,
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
        let own = if let Some(node) = inner(element.expr.as_deref()) {
            let (expr, collation) = index_formula(self, table, node, EXPRESSIONS)?;
            match expr.kind {
                ExprKind::Column { attnum, .. } => drop(wanted.columns.insert(attnum)),
                _ => wanted.expressions.push(expr),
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
            wanted.columns.insert(attnum);
            table.column(attnum).map_or(Collation::Default, |column| column.collation)
        };

        // An explicit collation matches only if it is the element's own.
        if !element.collation.is_empty() {
            let words = strings_of(&element.collation);
            let named = crate::bind::expr::collation::named(self, &words);
            wanted.fits &= own.oid() == self.at(infer.location, named)?.oid();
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
        return formulas::settled(binder, bound);
    };
    let bound = view.over_row(binder, bound, 0)?;
    row_scope::over_table(binder, table, |binder| formulas::settled(binder, bound))
}

/// The conflict target, from which arbiter indexes are inferred.
#[derive(Default)]
struct ConflictTarget {
    columns: Set<u16>,
    expressions: Vec<Expr>,
    /// The target's WHERE condition.
    condition: Option<Expr>,
    /// False if no index can match.
    fits: bool,
}

impl ConflictTarget {
    /// The partial index whose predicate is the target's condition, with constants in place of its parameters.
    fn index_for_parameters(
        &self,
        binder: &mut Binder<'_>,
        table: &Arc<Table>,
        assumed: &mut Vec<Expr>,
    ) -> Result<Option<u32>> {
        let mut found = None;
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
            if found.replace(index.oid).is_some() {
                return Err(Error::unsupported(
                    "a parameter of ON CONFLICT that chooses among several indexes",
                ));
            }
            for (parameter, constant) in pairs {
                assumed.push(binder.operator_by_name("=", parameter, constant)?);
            }
        }
        Ok(found)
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
    let mut theirs = predicate.operands().into_iter();
    condition.for_each_operand_mut(&mut |own| {
        if let Some(theirs) = theirs.next() {
            fill_parameters(own, theirs, pairs);
        }
    });
}

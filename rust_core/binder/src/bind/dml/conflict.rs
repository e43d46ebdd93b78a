//! ON CONFLICT: the conflict target, and the action on the existing row.

use pg_query::protobuf::node::Node;
use pg_query::protobuf::{self, OnConflictAction, SortByDir, SortByNulls};
use phantom_base::sync::Arc;
use phantom_base::{Error, Result, Set, sqlstate};
use phantom_exec::Premises;
use phantom_query::bound::{DERIVED, Expr, ExprKind, IndexFormulas, Upsert};
use phantom_query::catalog::{Collation, Table};

use crate::bind::routines::bound_names;
use crate::bind::routines::zones::erase_zones;
use crate::bind::scope::{Range, Scope};
use crate::bind::stored::formulas::{self, EXPRESSIONS, PREDICATES};
use crate::bind::stored::row_scope;
use crate::bind::{Binder, inner, strings_of};

/// A bound ON CONFLICT clause.
#[derive(Default)]
pub(in crate::bind) struct Conflicts {
    /// DO NOTHING: conflicting rows are skipped.
    pub is_skipped: bool,
    /// The arbiter indexes, with 0 for the primary key; empty means all.
    pub arbiters: Vec<u32>,
    /// The DO UPDATE action.
    pub update: Option<Upsert>,
}

impl Binder<'_> {
    /// Binds ON CONFLICT, with the target table in scope.
    pub(super) fn on_conflict(
        &mut self,
        clause: &protobuf::OnConflictClause,
        (target, table): (u16, &Arc<Table>),
    ) -> Result<Conflicts> {
        let updates = clause.action() == OnConflictAction::OnconflictUpdate;
        if updates && clause.infer.is_none() {
            let message =
                "ON CONFLICT DO UPDATE requires inference specification or constraint name";
            return Err(self
                .error(sqlstate::SYNTAX_ERROR, clause.location, message)
                .with_hint("For example, ON CONFLICT (column_name)."));
        }
        self.seen.compared.extend(clause.infer.as_ref().map(|_| target));
        let arbiters = match self.ranges.get(&target).cloned() {
            // Index expressions are compared as expressions over relation 0.
            Some(range) if target != 0 && self.level.written_view.is_none() => {
                row_scope::over_range(self, range, |it| it.arbiters(clause, table))?
            }
            _ => self.arbiters(clause, table)?,
        };
        if let Some(index) =
            table.deferrable_keys().find(|it| clause.infer.is_none() || arbiters.contains(&it.oid))
        {
            let message = "ON CONFLICT does not support deferrable unique constraints/exclusion constraints as arbiters";
            return Err(Error::new(sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
                .with_table(&table.schema, &table.name)
                .with_constraint(&index.name));
        }
        if !updates {
            return Ok(Conflicts { is_skipped: true, arbiters, update: None });
        }
        let excluded = DERIVED + self.next_derived;
        self.next_derived += 1;
        let named = self.level.written_view.as_ref().map_or(table, |it| &it.view);
        let range = Range { table: None, ..Range::of_table("excluded", named.clone()) };
        let shown = Scope::of(excluded, &range, true);
        self.ranges.insert(excluded, range);
        let of_table = self.level.scope.clone();
        self.level.scope = of_table.clone().beside(shown)?;
        let filter = self.write_filter(clause.where_clause.as_deref())?;
        let assignments = self.set_clause(&clause.target_list, table)?;
        self.level.scope = of_table;
        let update = Some(Upsert { excluded, assignments, filter });
        Ok(Conflicts { is_skipped: false, arbiters, update })
    }

    /// Resolves the conflict target to unique indexes.
    fn arbiters(
        &mut self,
        clause: &protobuf::OnConflictClause,
        table: &Arc<Table>,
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
        for index in table.indexes.iter().filter(|index| index.is_unique || index.is_constraint) {
            let columns: Set<u16> = index.columns().filter(|column| *column != 0).collect();
            if columns == wanted.columns
                && wanted.is_met_by(&formulas::formulas_of(self, table, index)?)
            {
                arbiters.push(index.oid);
            }
        }
        if !wanted.fits || arbiters.is_empty() {
            let message =
                "there is no unique or exclusion constraint matching the ON CONFLICT specification";
            return Err(Error::new(sqlstate::INVALID_COLUMN_REFERENCE, message));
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
                view.map_or(table, |it| &it.view).attnum(&element.name).ok_or_else(|| {
                    let message = format!("column \"{}\" does not exist", element.name);
                    self.error(sqlstate::UNDEFINED_COLUMN, infer.location, message)
                })?;
            let attnum = view.map_or(Ok(attnum), |it| it.column(attnum))?;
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
            && plain(formulas.condition.as_slice()).iter().all(|it| premises.imply(it))
    }
}

/// The arbiters to record. A table with only a primary key needs none.
fn arbiters_of(table: &Table, named: Vec<u32>) -> Vec<u32> {
    if table.indexes.is_empty() && table.partitioning.is_none() { Vec::new() } else { named }
}

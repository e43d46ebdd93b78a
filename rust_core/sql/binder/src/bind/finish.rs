//! The last phase of binding: turns a bound statement into a prepared one, with all that it depends on.

use phantom_base::sync::Arc;
use phantom_base::{Error, Map, Result};
use phantom_catalog::{CatalogSnapshot, Table};
use phantom_ir::bound::{Query, depth};
use phantom_memory::Meter;
use phantom_optimizer::simplify::{fold, remove_unreferenced, simplify};
use phantom_statement::described::DescribedType;
use phantom_statement::partition_choice::Selection;
use phantom_statement::schema::SchemaChange;
use phantom_statement::{Body, Planned, Prepared, ResultColumn, needs};
use phantom_types::EvalContext;

use super::expr::collation;
use super::query::nearest_ranks::limit_ranked_rows;
use super::query::volatile_sets;
use super::rewrite::{partitions, policies, selectors};
use super::routines::{lazy_sets, subqueries};
use super::scope::RangeEntry;
use super::{Binder, Bound, BoundStatement, SessionContext, access, literals, names, temporary};
use crate::bind::DeclaredType;
use crate::bind::stored::formulas;

impl Binder<'_> {
    /// Completes a statement. Also returns its range table.
    pub(super) fn finish(
        mut self,
        (body, mut columns): BoundStatement,
    ) -> Result<(Prepared, Map<u16, RangeEntry>)> {
        let context = *self.context;
        if let Bound::Query(query) = &body {
            self.parameters.check_uses(&self.context, query)?;
        }
        let parameters = self.parameters.types()?;
        describe(context.catalog, &mut columns);
        let (mut plan_error, mut needs) = (None, Vec::new());
        let mut cursor_tables = Vec::new();
        let body = match body {
            Bound::Query(mut query) => {
                query.parameters.clone_from(&parameters);
                cursor_tables = super::current_of::add_keys(&self, &mut query);
                complete(&mut self, &mut query)?;
                needs = policies::apply(&mut self, &mut query)?;
                partitions::resolve_table_oids(&mut self, &mut query)?;
                let body;
                (body, plan_error) = self.query_body(*query)?;
                body.check_sequences(context.catalog)?;
                // Inlined triggers may call functions.
                needs.extend(self.seen.routines.iter().copied().map(needs::Need::execute));
                self.seen.others.retain(|need| !needs.contains(need));
                needs.append(&mut self.seen.others);
                access::waive_for_owner(self.resolver(), &mut needs);
                body
            }
            Bound::Other(body) => {
                access::check_command(&self, &body)?;
                self.with_truncate_triggers(*body)
            }
        };
        // The step of a VACUUM or a DROP INDEX has checked ownership instead.
        if let (Body::Lock(lock), None) = (&body, self.context.step_kind()) {
            needs = lock.needs();
        }
        names::refuse_system_writes(&self.context, &body)?;
        temporary::refuse_other_sessions_tables(&body, context)?;
        temporary::refuse_defaults(&body, &self.dependencies.named, context)?;
        if let Body::Schema(change) = &body {
            self.add_dependencies_of(change);
        }
        let is_query = matches!(body, Body::Query(_) | Body::Staged(_));
        self.dependencies.follows_catalog |= self.routines.is_used && is_query;
        let follows_formats = self.dependencies.follows_formats
            || self.literals.has_inlined && !parameters.is_empty();
        let prepared = Prepared {
            search_path: Arc::clone(context.settings.names_rest_on()),
            format_key: follows_formats.then(|| Arc::clone(context.settings.format_key())),
            literals: is_query.then(|| literals::reading(&self)).flatten(),
            schema_usage: self.lookups.schemas.take(),
            absent_routines: self.routines.absent.into_iter().collect(),
            needs: self.lookups.waive_schema_usage(needs),
            plan_error,
            cluster_call: self.extras.cluster_call,
            partition_steps: self.extras.partition_steps,
            exemptions: self.context.exemptions.cloned(),
            cursor: self.routines.cursor,
            parameter_domains: self.parameters.domains(),
            cursor_tables,
            ..Prepared::new(self.context.text, body, parameters, columns)
        };
        let prepared = self.dependencies.record_in(prepared, context.catalog);
        let prepared = match self.extras.declared {
            Some(declared) => prepared.declared(declared),
            None => prepared,
        };
        Ok((prepared, self.range_table.entries))
    }

    /// Records the facts that a schema change relies on.
    fn add_dependencies_of(&mut self, change: &SchemaChange) {
        let temporary = self.context.settings.temporary_schema();
        self.dependencies.is_single_use |=
            change.names().iter().any(|(schema, _)| **schema == **temporary);

        // The new relation's columns derive from the tables that were read, so it depends on them.
        let read = self.range_table.tables.iter().map(|relation| relation.table);
        let tables = read.filter_map(|oid| self.context.catalog.table_by_oid(oid).cloned());
        self.dependencies.relations.extend(tables);
    }

    /// Makes a query ready to run. Also returns the error of constant folding.
    pub(super) fn planned(&mut self, mut query: Query) -> Result<(Planned, Option<Error>)> {
        let plan_error = fold::fold_query(&mut query, self.context.eval).err();
        // Folding and inlined triggers can name further sequences.
        self.seen.others.extend(needs::of_sequences(&query, &self.lookups.identities));
        simplify(&mut query)?;
        let tables = tables_of(&query, *self.context);
        limit_ranked_rows(self, &mut query, &tables)?;
        volatile_sets::tie_to_rows(&mut self.range_table, &mut query, &tables)?;
        let choice =
            if self.context.shows_plan { None } else { selectors::choice_of(self, &mut query)? };
        let planned = match choice {
            Some(choice) => {
                depth::bound(&mut query.clone())?;
                let tables = tables_of(&query, *self.context);
                Planned {
                    point: None,
                    shared: None,
                    choice: Some(Arc::new(choice)),
                    ..Planned::new(query, tables)
                }
            }
            None => with_partitions(self, query, &Selection::new())?,
        };
        Ok((planned, plan_error))
    }
}

/// Applies the passes that need a statement's whole query, as it was written.
fn complete(binder: &mut Binder<'_>, query: &mut Query) -> Result<()> {
    subqueries::inline_sets(binder, query);
    lazy_sets::check(&binder.context, &mut binder.routines, query)?;
    collation::strip(query);
    remove_unreferenced(query);
    super::system_columns::refuse_physical_tids(query);
    super::money::check_locale(&binder.context, &mut binder.dependencies, query)
}

fn tables_of(query: &Query, context: SessionContext<'_>) -> Vec<Arc<Table>> {
    let tables = query
        .relations
        .iter()
        .map(|relation| context.catalog.table_by_oid(relation.table).cloned());
    tables.collect::<Option<_>>().expect("a bound table is in the catalog snapshot")
}

/// Completes a simplified query for a selection of its partitions, if it has any.
fn with_partitions(
    binder: &mut Binder<'_>,
    mut query: Query,
    selection: &Selection,
) -> Result<Planned> {
    partitions::expand(binder, &mut query, selection)?;
    depth::bound(&mut query)?;
    query.indexes = formulas::index_formulas(binder, &query.relations)?;
    query.dependents = binder.dependents(&query)?;

    let tables = tables_of(&query, *binder.context);
    Ok(Planned::new(query, tables))
}

/// Binds and keeps the plan for a selection of a statement's partitions. The statement must have a `PartitionChoice`,
/// and be current in the catalog.
///
/// # Errors
/// `54000` for too many partitions; `42P10` if one lacks the index of ON CONFLICT.
pub fn prepare_partitions(
    statement: &Prepared,
    selection: Selection,
    context: SessionContext<'_>,
) -> Result<Arc<Prepared>> {
    let general = statement.query().expect("the statement is a query");
    let choice = general.choice.as_ref().expect("the statement chooses partitions");
    let eval = EvalContext { meter: Meter::folding(), ..context.eval.clone() };
    let mut binder = Binder::new(&statement.text, &[], SessionContext { eval: &eval, ..context })?;
    binder.range_table.next_derived = choice.counts.derived;
    binder.range_table.next_cte = choice.counts.ctes;

    let mut query = Query::clone(&general.query);
    query.relations.truncate(choice.counts.relations);
    let body = Body::Query(Arc::new(with_partitions(&mut binder, query, &selection)?));

    // The partitions' own constraints may use further objects.
    let mut plan = Prepared { body, ..statement.clone() };
    plan.needs.extend(binder.seen.routines.iter().copied().map(needs::Need::execute));
    binder.dependencies.follows_catalog |= binder.routines.is_used;
    let plan = Arc::new(binder.dependencies.record_in(plan, context.catalog));
    if !plan.is_single_use {
        choice.keep(selection, Arc::clone(&plan));
    }
    Ok(plan)
}

/// Adds the types that clients see to the result columns that are arrays or rows.
fn describe(catalog: &CatalogSnapshot, columns: &mut [ResultColumn]) {
    for column in columns.iter_mut().filter(|column| column.ty.is_array() || column.ty.is_row()) {
        let fits = |oid: &u32| catalog.domain_column(*oid).is_some_and(|base| base.ty == column.ty);
        let domain = DeclaredType::of_domain(column.domain.filter(fits));
        let oid = column.row_type.map_or(domain, DeclaredType::Row).oid(column.ty);
        column.described = DescribedType::of(catalog, oid, column.ty).map(Arc::new);
    }
}

//! The last phase of binding: turns a bound statement into a prepared one, with all that it depends on.

use phantom_base::sync::Arc;
use phantom_base::{Error, Map, Result};
use phantom_catalog::Table;
use phantom_ir::bound::{Query, depth};
use phantom_memory::Meter;
use phantom_optimizer::simplify::{fold, forget_unnamed, simplify};
use phantom_statement::partition_choice::Selection;
use phantom_statement::schema::SchemaChange;
use phantom_statement::{Body, Planned, Prepared, needs};
use phantom_types::EvalContext;

use super::expr::collation;
use super::query::nearest_ranks::limit_ranked_rows;
use super::query::volatile_sets;
use super::rewrite::{partitions, policies, selectors};
use super::routines::{lazy_sets, subqueries};
use super::scope::Range;
use super::{Binder, Bound, BoundStatement, Context, access, literals, names, temporary};
use crate::bind::stored::formulas;

impl Binder<'_> {
    /// Completes a statement. Also returns its range table.
    pub(super) fn finish(
        mut self,
        (body, mut columns): BoundStatement,
    ) -> Result<(Prepared, Map<u16, Range>)> {
        let context = self.context;
        if let Bound::Query(query) = &body {
            self.check_parameters(query)?;
        }
        let parameters = self.finish_parameters()?;
        super::described::describe(context.catalog, &mut columns);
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
                self.seen.others.retain(|it| !needs.contains(it));
                needs.append(&mut self.seen.others);
                access::waive_for_owner(&self, &mut needs);
                body
            }
            Bound::Other(body) => {
                access::check_command(&self, &body)?;
                self.with_truncate_triggers(*body)
            }
        };
        // The step of a VACUUM or a DROP INDEX has checked ownership instead.
        if let (Body::Lock(lock), None) = (&body, self.step_kind()) {
            needs = lock.needs();
        }
        names::refuse_system_writes(&self, &body)?;
        temporary::refuse_others(&body, context)?;
        temporary::refuse_defaults(&body, &self.dependencies.named, context)?;
        let own = context.settings.temporary_schema();
        let is_own = |change: &SchemaChange| change.names().iter().any(|(it, _)| **it == **own);
        self.dependencies.is_single_use |= matches!(&body, Body::Schema(change) if is_own(change));
        if matches!(body, Body::Schema(_)) {
            // The new relation's columns derive from the tables that were read, so it depends on them.
            let read = self.relations.iter().map(|relation| relation.table);
            self.dependencies
                .relations
                .extend(read.filter_map(|oid| context.catalog.table_by_oid(oid).cloned()));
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
            needs: self.lookups.applied_to(needs),
            plan_error,
            cluster_call: self.cluster_call,
            partition_steps: self.partition_steps,
            exemptions: self.exemptions,
            cursor: self.routines.cursor,
            parameter_domains: self.parameter_domains,
            cursor_tables,
            ..Prepared::new(self.text, body, parameters, columns)
        };
        let prepared = self.dependencies.record_in(prepared, context.catalog);
        let prepared = match self.declared {
            Some(declared) => prepared.declared(declared),
            None => prepared,
        };
        Ok((prepared, self.ranges))
    }

    /// Makes a query ready to run. Also returns the error of constant folding.
    pub(super) fn planned(&mut self, mut query: Query) -> Result<(Planned, Option<Error>)> {
        let plan_error = fold::fold_query(&mut query, self.context.eval).err();
        // Folding and inlined triggers can name further sequences.
        self.seen.others.extend(needs::of_sequences(&query, &self.lookups.identities));
        simplify(&mut query)?;
        let tables = tables_of(&query, self.context);
        limit_ranked_rows(self, &mut query, &tables)?;
        volatile_sets::tie_to_rows(self, &mut query, &tables)?;
        let choice = if self.shows_plan { None } else { selectors::choice_of(self, &mut query)? };
        let planned = match choice {
            Some(choice) => {
                depth::bound(&mut query.clone())?;
                let tables = tables_of(&query, self.context);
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
    lazy_sets::check(binder, query)?;
    collation::strip(query);
    forget_unnamed(query);
    super::system_columns::refuse_places(query);
    super::money::check_locale(binder, query)
}

fn tables_of(query: &Query, context: Context<'_>) -> Vec<Arc<Table>> {
    let tables = query.relations.iter().map(|it| context.catalog.table_by_oid(it.table).cloned());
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

    let tables = tables_of(&query, binder.context);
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
    context: Context<'_>,
) -> Result<Arc<Prepared>> {
    let general = statement.query().expect("the statement is a query");
    let choice = general.choice.as_ref().expect("the statement chooses partitions");
    let eval = EvalContext { meter: Meter::folding(), ..context.eval.clone() };
    let mut binder = Binder::new(&statement.text, &[], Context { eval: &eval, ..context })?;
    binder.next_derived = choice.counts.derived;
    binder.next_common = choice.counts.common;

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

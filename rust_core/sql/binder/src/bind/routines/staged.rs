//! Makes the `Staged` plan of a statement that calls routines or fires triggers.

use phantom_base::sync::Arc;
use phantom_base::{Error, Map, Result, Set};
use phantom_ir::bound::{Command, CursorLocks, Query, SessionCalls, Target, call_number};
use phantom_optimizer::simplify::{drop_unread_columns, fold};
use phantom_statement::cluster_calls::ClusterCall;
use phantom_statement::routine::field;
use phantom_statement::routine::staged::{Callable, Event, Staged, StagedPart, Verb, WatchedTable};
use phantom_statement::schema::{SchemaChange, Truncate};
use phantom_statement::{Body, Prepared};
use phantom_types::TypeId;

use super::inputs::InputHoister;
use super::pauses::StableCalls;
use super::setting_changes::SettingChanges;
use super::triggers::{TableChange, Triggers};
use super::{compact_parameters, early_items, inputs, pauses};
use crate::bind::expr::collation;
use crate::bind::rewrite::policies::merge_plain_checks;
use crate::bind::routines::Routines;
use crate::bind::{BindContext, Binder, names, temporary};

/// The calls of a plan under construction.
pub(super) struct CallList {
    callables: Vec<Callable>,
    names: Vec<String>,
}

impl CallList {
    /// The routines that a binder has numbered.
    fn of(routines: &Routines) -> Self {
        let callees = routines.callees.iter();
        Self {
            names: callees
                .clone()
                .map(|callee| callee.routine().map_or_default(|routine| routine.name.clone()))
                .collect(),
            callables: callees.cloned().map(Callable::Routine).collect(),
        }
    }

    /// Adds a call, and returns its position.
    pub fn add(&mut self, name: &str, callable: Callable) -> usize {
        self.names.push(name.to_owned());
        self.callables.push(callable);
        self.callables.len() - 1
    }

    /// Adds the calls of BEFORE ROW triggers, and returns `SessionCalls::before_rows`.
    fn add_before_rows(&mut self, triggers: &Triggers) -> Map<(u32, Event), u32> {
        let mut numbers = Map::new();
        for (at, watched) in triggers.watched.iter().enumerate() {
            if !watched.is_cascade && watched.before_rows().next().is_some() {
                let position = self.add("", Callable::BeforeRow(at));
                numbers.insert((watched.table.oid, watched.event), call_number(position, true));
            }
        }
        numbers
    }
}

/// Makes an ordinary statement of a query, whose parameters are those of the plan at `inputs`.
fn part(binder: &mut Binder<'_>, query: Query, inputs: Vec<u16>) -> Result<StagedPart> {
    let parameters = query.parameters.clone();
    let column = |target: &Target| field(&target.name, target.expr.ty, target.expr.typmod);
    let columns = query.visible_targets().map(column).collect();
    let (planned, plan_error) = binder.planned(query)?;
    let reads_view =
        |call: &Arc<ClusterCall>| planned.tables.iter().any(|table| call.supplies(table.oid));
    let cluster_call = binder.extras.cluster_call.clone().filter(reads_view);
    let body = Body::Query(Arc::new(planned));
    names::refuse_system_writes(&binder.context, &body)?;
    temporary::refuse_other_sessions_tables(&body, *binder.context)?;
    let statement = Prepared {
        plan_error,
        cluster_call,
        exemptions: binder.context.exemptions.cloned(),
        nested: Some(Arc::default()),
        ..Prepared::new(binder.context.text, body, parameters, columns)
    };
    Ok(StagedPart::new(statement, inputs))
}

/// Makes a statement of a query without tables. It takes only those of `parameters` that it reads.
pub(super) fn value_part(
    binder: &mut Binder<'_>,
    mut query: Query,
    parameters: &[TypeId],
) -> Result<StagedPart> {
    let inputs = compact_parameters(&mut query);
    query.parameters = inputs.iter().map(|at| parameters[usize::from(*at)]).collect();
    part(binder, query, inputs)
}

fn verb_of(query: &Query, is_call: bool) -> Verb {
    match query.command {
        Command::Insert(_) => Verb::Write(Event::Insert),
        Command::Update { .. } => Verb::Write(Event::Update),
        Command::Delete => Verb::Write(Event::Delete),
        _ if query.is_merge() => Verb::Merge,
        _ if is_call => Verb::Call,
        _ => Verb::Select,
    }
}

fn staged(
    binder: &mut Binder<'_>,
    mut query: Query,
    triggers: Triggers,
    changes: &SettingChanges,
) -> Result<Staged> {
    let outputs = binder.routines.outputs.take();
    let verb = verb_of(&query, outputs.is_some());

    // Number the calls of triggers and of built-in functions.
    let mut calls = CallList::of(&binder.routines);
    let mut before_rows = calls.add_before_rows(&triggers);
    let row_trigger = inputs::table_of_only_row(&query)
        .filter(|table| {
            binder.context.catalog.table_by_oid(*table).is_some_and(|table| !table.is_view())
        })
        .and_then(|table| before_rows.remove(&(table, Event::Insert)));
    let stable_calls = pauses::convert_built_ins(
        binder,
        &mut query,
        &mut calls,
        changes,
        !before_rows.is_empty(),
    )?;

    // Move the calls that run at most once ahead of the statement.
    pauses::pass_counts_in(binder, &mut query);
    let mut hoisting = InputHoister::new(binder, std::mem::take(&mut query.parameters));
    hoisting.hoist_from_only_row(&mut query, row_trigger)?;
    hoisting.hoist_constants(&mut query, stable_calls == StableCalls::InOrder)?;
    let only_call = hoisting.only_call(&mut query, verb == Verb::Call)?;
    let inputs;
    (inputs, query.parameters) = hoisting.finish();

    // The statement pauses for the rest.
    pauses::share_function_rows(&mut binder.range_table, &mut query);
    early_items::start_first(binder, &mut query);
    pauses::place_calls(binder, &mut query);
    merge_plain_checks(&mut query);
    triggers.request_events(&mut query);
    let cursor = binder.routines.cursor;
    let has_effects = cursor.is_some() || !before_rows.is_empty() || query.has_volatile_call();
    if has_effects || query.has_call() {
        let follows_settings = stable_calls != StableCalls::Free;
        let names = calls.names;
        query.calls = Some(Arc::new(SessionCalls {
            names,
            before_rows,
            has_effects,
            follows_settings,
            cursor,
        }));
    }
    let fixed_settings =
        if only_call.is_none() { changes.fixed_in(binder, &mut query) } else { Set::new() };
    let all = (0..query.parameters.len()).map(|at| at as u16).collect();
    let main = (verb != Verb::Call).then(|| part(binder, query, all)).transpose()?;

    let Triggers { watched, actions, late_checks } = triggers;
    Ok(Staged {
        verb,
        inputs,
        only_call,
        main,
        callables: calls.callables,
        watched,
        actions,
        late_checks,
        outputs: outputs.unwrap_or_default(),
        deferred: Set::new(),
        locking: binder.routines.locking.take().map(Arc::new),
        listed_sets: binder.routines.target_set_functions.clone(),
        fetch_refusal: binder.routines.fetch_refusal.take(),
        fixed_settings,
        outdates_identity: changes.outdates_identity,
    })
}

/// The plan that runs the deferred firings of the triggers with these OIDs.
pub(crate) fn deferred_firings(
    context: &BindContext<'_>,
    routines: &mut Routines,
    deferred: Set<u32>,
) -> Body {
    routines.is_used = true;
    let deferred_triggers = deferred.iter().filter_map(|oid| context.catalog.trigger_by_oid(*oid));
    let tables: Map<u32, _> = deferred_triggers.map(|(table, _)| (table.oid, table)).collect();
    let mut watched = Vec::new();
    for table in tables.into_values() {
        for event in [Event::Insert, Event::Update, Event::Delete] {
            let triggers = table
                .triggers
                .iter()
                .filter(|trigger| deferred.contains(&trigger.oid) && trigger.is_on(event));
            watched.push(TableChange::new(table, event, Set::new()).firing(triggers, **context));
        }
    }
    Body::Staged(Arc::new(Staged { watched, deferred, ..Staged::new(Verb::SetConstraints) }))
}

impl Binder<'_> {
    /// The body of a bound query: a staged plan if its session must run calls or triggers. Also returns the error of
    /// constant folding.
    pub(crate) fn query_body(&mut self, mut query: Query) -> Result<(Body, Option<Error>)> {
        let mut triggers = self.triggers_of(&mut query)?;
        if self.routines.is_used {
            collation::strip(&mut query);
        }
        drop_unread_columns(&mut query);
        if self.routines.is_explained {
            triggers = Triggers::default();
        }

        self.routines.cursor = self.routines.cursor.and_then(|locks| match locks {
            CursorLocks::AtFetch => (query.lock_count() == query.locks.len()
                && !query.has_volatile_call())
            .then_some(locks),
            _ if query.returns_locked_rows() => Some(CursorLocks::AtStart),
            _ => (query.has_locks() && !query.is_write()).then_some(CursorLocks::InSubqueries),
        });
        let changes = SettingChanges::of(self, &mut query, &triggers);
        changes.check_stored_values()?;
        let has_calls = self.routines.cursor.is_some()
            || changes.needs_stages(&query)
            || !self.routines.callees.is_empty() && query.has_call()
            || pauses::has_built_ins(self, &mut query)
            || pauses::has_routed_effect(&self.context, &mut query);
        if triggers.is_empty() && !has_calls {
            pauses::share_function_rows(&mut self.range_table, &mut query);
            merge_plain_checks(&mut query);
            let (planned, error) = self.planned(query)?;
            return Ok((Body::Query(Arc::new(planned)), error));
        }
        if let Some(call) = self.extras.cluster_call.as_ref().filter(|call| !call.is_view()) {
            let name = call.function.shown();
            return Err(Error::unsupported(format!(
                "combining {name} with a user-defined routine, or with a call that waits or locks"
            )));
        }

        // Folding removes the calls that no row can reach.
        self.routines.is_used = true;
        let error = fold::fold_query(&mut query, self.context.eval).err();
        Ok((Body::Staged(Arc::new(staged(self, query, triggers, &changes)?)), error))
    }

    /// Wraps a TRUNCATE in a staged plan if it fires triggers.
    pub(crate) fn with_truncate_triggers(&mut self, body: Body) -> Body {
        let Body::Schema(SchemaChange::Truncate(Truncate { names, cascades, .. })) = &body else {
            return body;
        };
        let catalog = self.context.catalog;
        let mut tables: Vec<_> = names
            .iter()
            .filter_map(|(schema, name)| catalog.table(schema, name))
            .flat_map(|table| catalog.partition_tree(table))
            .collect();
        let (mut seen, mut next) = (tables.iter().map(|table| table.oid).collect::<Set<u32>>(), 0);
        while let Some(table) = tables.get(next).copied().filter(|_| *cascades) {
            let children = table.referenced_by.iter().filter(|oid| seen.insert(**oid));
            tables.extend(children.filter_map(|oid| catalog.table_by_oid(*oid)));
            next += 1;
        }
        // A trigger that is created meanwhile must be seen.
        self.dependencies.relations.extend(tables.iter().copied().cloned());
        let mut watched: Vec<WatchedTable> = tables
            .into_iter()
            .map(|table| {
                TableChange::new(table, Event::Truncate, Set::new()).watched(*self.context)
            })
            .collect();
        watched.retain(|watched| !watched.firings.is_empty());
        if watched.is_empty() {
            return body;
        }
        self.routines.is_used = true;
        let statement = Prepared {
            nested: Some(Arc::default()),
            ..Prepared::new(self.context.text, body, Vec::new(), Vec::new())
        };
        let main = Some(StagedPart::new(statement, Vec::new()));
        Body::Staged(Arc::new(Staged {
            main,
            watched,
            ..Staged::new(Verb::Write(Event::Truncate))
        }))
    }
}

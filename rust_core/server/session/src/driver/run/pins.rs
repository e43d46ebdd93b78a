//! Finds the shard of a statement that needs only one.
//!
//! Keys and inserted rows name their shard themselves. For scans, the planner has found the values that pin
//! the distribution columns. Only scans must be right: the leader checks every lookup, write and lock, and
//! returns a statement that leaves its shard.

use phantom_base::Set;
use phantom_base::panics::contain;
use phantom_base::sync::Arc;
use phantom_catalog::{NEXTVAL, NO_COLOCATION, Table};
use phantom_distsql::Plan;
use phantom_executor::ForeignKeyChecks;
use phantom_ir::bound::{self, Command, Expr, ExprKind};
use phantom_ir::scalar::{NoColumns, Scope};
use phantom_leader::work::Query;
use phantom_memory::Meter;
use phantom_statement::Planned;
use phantom_types::{Datum, EvalContext};

/// An INSERT of more rows fences all its shards at once.
const FEW_ROWS: usize = 2;

/// The one set that holds all keys of a statement by key, if there is one. The leader evaluates the keys
/// again, so they must not call a volatile function.
pub fn set_of_keys(planned: &Planned, parameters: &[Datum], eval: &EvalContext) -> Option<u32> {
    planned.point.as_ref()?;
    if let [table] = planned.tables.as_slice()
        && table.sets().len() == 1
    {
        return Some(table.sets().first());
    }
    let (mut first, mut is_only) = (None, true);
    for_sets_of_keys(planned, parameters, eval, |set| is_only &= *first.get_or_insert(set) == set)?;
    let set = first.or_else(|| Some(planned.tables.first()?.sets().first()))?;
    let is_here = |table: &Arc<Table>| table.is_distributed() && table.sets().contains(&set);
    (is_only && planned.tables.iter().all(is_here)).then_some(set)
}

/// Visits the set of each key of a statement by key; `None` if the keys cannot be computed at once.
fn for_sets_of_keys(
    planned: &Planned,
    parameters: &[Datum],
    eval: &EvalContext,
    visit: impl FnMut(u32),
) -> Option<()> {
    let point = planned.point.as_ref()?;
    let eval = EvalContext { meter: Meter::brief(), ..eval.clone() };
    // The shard of a row without a key does not depend on its row id.
    let find_keys =
        || point.run(parameters, &eval).touches(&vec![[0; 12]; listed_rows(planned)], false);
    let touched = contain("routing", find_keys).ok()?;
    point.places(&touched).map(|(table, key, _)| table.set_of(key)).for_each(visit);
    (!eval.meter.ran_out()).then_some(())
}

fn listed_rows(planned: &Planned) -> usize {
    if let Command::Insert(insert) = &planned.query.command { insert.rows.len() } else { 0 }
}

/// For a spanning statement that probably needs few shards and can be run repeatedly: those that its keys name.
pub fn first_sets(
    planned: &Planned,
    plan: Option<&Plan>,
    parameters: &[Datum],
    eval: &EvalContext,
) -> Option<Set<u32>> {
    let query = &planned.query;
    let is_repeatable = !(query.pauses() || query.may_be_volatile() || planned.signals_sessions)
        && query.analysis.is_none();
    let is_small = match (plan, &query.command) {
        (Some(plan), _) => plan.reads_few_shards,
        (None, Command::Settle(_)) => true,
        (None, Command::Insert(_)) => query.from.is_empty() && !has_scans_to_pin(planned),
        (None, _) => planned.point.is_some(),
    };
    if !is_repeatable || !is_small || listed_rows(planned) > FEW_ROWS {
        return None;
    }
    let mut sets = Set::new();
    for_sets_of_keys(planned, parameters, eval, |set| _ = sets.insert(set));
    Some(sets)
}

/// The one set in which a statement scans and inserts rows of distributed tables, if there is one.
pub fn set_of_pins(
    planned: &Planned,
    plan: Option<&Plan>,
    parameters: &[Datum],
    query: &Query,
    sequence_set: Option<u32>,
) -> Option<u32> {
    if matches!(planned.query.command, Command::Settle(_)) {
        // Only a home has all the writes from which the deferred checks are derived.
        return home_of(planned)
            .filter(|_| planned.tables.iter().all(|table| table.is_distributed()));
    }
    let has_values = planned.sequences.is_empty()
        || !query.values.is_empty()
        || sequence_set.is_some() && sequence_set == home_of(planned);
    if !has_values || !can_run_in_a_shard(planned) {
        return None;
    }
    if let Some(set) = home_of(planned) {
        return Some(set);
    }
    let eval = EvalContext { meter: Meter::brief(), ..query.eval.clone() };
    eval.volatile_state.add(query.values.clone());
    let scope = Scope::new(parameters, &eval);
    let set = match plan {
        Some(plan) => plan.only_set(planned, &scope)?,
        None if has_scans_to_pin(planned) => return None,
        None => set_of_rows(planned, &scope)?,
    };
    let mut distributed = planned.tables.iter().filter(|table| table.is_distributed());
    (distributed.all(|table| table.sets().contains(&set)) && !eval.meter.ran_out()).then_some(set)
}

/// The home of all distributed tables of a statement, if they share one.
pub fn home_of(planned: &Planned) -> Option<u32> {
    let mut homes =
        planned.tables.iter().filter(|table| table.is_distributed()).map(|table| table.home());
    let first = homes.next()??;
    homes.all(|home| home == Some(first)).then_some(first)
}

/// Whether an INSERT by key has parents in local or reference tables, which only the executor can read in a shard.
pub fn has_parents_outside(planned: &Planned) -> bool {
    planned.tables.first().is_some_and(|table| table.is_distributed())
        && planned.tables.iter().any(|table| !table.is_distributed())
}

/// Whether a statement that a user can write scans a distributed table.
pub fn has_scans_to_pin(planned: &Planned) -> bool {
    is_ordinary(&planned.query) && planned.scanned_tables().any(|(_, table)| table.is_distributed())
}

/// Whether a write may be given only the shards to which its scans are pinned. Foreign keys and global
/// indexes need the others too.
pub fn may_narrow(planned: &Planned) -> bool {
    // A statement with effects could not run again once a row has left those shards.
    let keeps_shard = |write: &bound::Query| {
        let column =
            planned.tables[usize::from(write.target)].hashing().map(|hashing| hashing.column);
        match &write.command {
            Command::Update { assignments } => {
                assignments.iter().all(|(attnum, _)| Some(*attnum) != column)
            }
            other => *other == Command::Delete,
        }
    };
    (!planned.query.pauses_for_effects() || planned.query.writes().all(keeps_shard))
        && !ForeignKeyChecks::of_statement(&planned.query, &planned.tables).any()
        && !planned.tables.iter().any(|table| table.has_global_index())
}

/// Whether the calls of `nextval` in a statement are each evaluated exactly once, as those of serial
/// columns in `INSERT .. VALUES` are.
pub fn calls_nextval_exactly_once(planned: &Planned) -> bool {
    let query = &planned.query;
    let Command::Insert(insert) = &query.command else { return false };
    let certain = insert.rows.iter().flatten().filter(|value| is_next_value(value)).count();
    let counts = planned.sequences.iter().map(|(_, count)| *count as usize);
    query.from.is_empty()
        && query.analysis.is_none()
        && counts.clone().all(|count| count > 0)
        && counts.sum::<usize>() == certain
}

/// Whether an expression is a call of `nextval`, perhaps converted.
fn is_next_value(expr: &Expr) -> bool {
    match &expr.kind {
        ExprKind::Call(NEXTVAL, _) => true,
        ExprKind::Call(_, arguments) => {
            matches!(arguments.as_slice(), [operand] if is_next_value(operand))
        }
        ExprKind::Relabel(operand) => is_next_value(operand),
        _ => false,
    }
}

fn is_ordinary(query: &bound::Query) -> bool {
    !matches!(query.command, Command::Enforce(_) | Command::Settle(_) | Command::Analyze(_))
}

/// The one set of the rows that an INSERT lists.
fn set_of_rows(planned: &Planned, scope: &Scope<'_>) -> Option<u32> {
    let Command::Insert(insert) = &planned.query.command else { return None };
    let sharding = planned.tables.first()?.hashing()?;
    let mut sets = insert.rows.iter().map(|row| {
        let value = row.get(usize::from(sharding.column) - 1)?;
        let is_known = is_next_value(value) || !value.may_be_volatile() && !value.reads_columns();
        let value = is_known.then(|| contain("routing", || scope.value(value, &NoColumns)))?;
        Some(sharding.set_of_value(&value.ok()?))
    });
    let first = sets.next()??;
    sets.all(|set| set == Some(first)).then_some(first)
}

/// Whether a shard's leader can do all that a statement needs, if its scans stay in that shard.
fn can_run_in_a_shard(planned: &Planned) -> bool {
    let (query, tables) = (&planned.query, &planned.tables);
    let is_distributed = |relation: u16| {
        tables.get(usize::from(relation)).is_some_and(|table| table.is_distributed())
    };
    let stays = |write: &bound::Query| {
        let adds_entries = !matches!(write.command, Command::Update { .. });
        tables.get(usize::from(write.target)).is_some_and(|table| {
            table.is_distributed() && !(adds_entries && table.has_global_index())
        })
    };
    // EXPLAIN of a read shows the distributed plan.
    let is_explained = planned.explained.is_some() || query.analysis.is_some() && !query.is_write();
    is_ordinary(query)
        && !(is_explained || planned.asks.catalog || planned.signals_sessions)
        && tables.iter().all(|table| table.colocation != NO_COLOCATION)
        && planned.locks.iter().all(|lock| is_distributed(lock.relation))
        && query.writes().all(stays)
        && has_colocated_keys(planned)
}

/// Whether the foreign keys that a statement checks have both of their sides in one shard, or proxies there.
/// Equal values of its deferrable keys must lie in one shard too.
fn has_colocated_keys(planned: &Planned) -> bool {
    let checks = ForeignKeyChecks::of_statement(&planned.query, &planned.tables);
    let stays = |child: &Arc<Table>| {
        let is_plain_values = planned.written_tables().any(|table| table.oid == child.oid);
        child.foreign_keys.iter().all(|key| {
            planned.tables.iter().filter(|table| table.oid == key.parent).all(|parent| {
                let is_checked =
                    checks.parents && is_plain_values || checks.children && parent.is_distributed();
                !is_checked || child.is_colocated_by(key, parent) || parent.has_proxies_for(key)
            })
        })
    };
    let has_local_duplicates = |table: &Arc<Table>| {
        let column = table.hashing().map(|hashing| hashing.column);
        column.is_none_or(|column| {
            table
                .checked_keys()
                .all(|key| key.equal_columns().any(|equal_column| equal_column == column))
        })
    };
    let checks_duplicates = checks.duplicates || checks.children;
    !checks.any()
        || planned
            .tables
            .iter()
            .all(|table| stays(table) && (!checks_duplicates || has_local_duplicates(table)))
}

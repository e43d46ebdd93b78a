//! The calls that a locking cursor makes before its rows are fetched.
//!
//! A cursor whose condition or sort key has volatile calls makes them all at its start, in order to lock its rows.
//! PostgreSQL makes them as the fetches need rows, and a call is *due* from then on. The results are the same only if:
//!
//! - No statement conflicts with a call that is not due yet. Otherwise the next fetch fails.
//! - All calls with effects become due, and none in a fetch that is rolled back. Otherwise the commit fails.

use std::sync::Weak;

use phantom_base::{Error, Map, Result};
use phantom_catalog::Routine;
use phantom_catalog::built_in_routines::RANDOM;
use phantom_executor::CallRequest;
use phantom_ir::bound::{
    Expr, ExprKind, JoinTree, NEXT_FETCH, Query, Rows, call_position, is_volatile_call,
};
use phantom_statement::routine::staged::{Callable, Staged};
use phantom_statement::{Footprint, Planned};
use phantom_types::{Datum, codec};

/// One cursor's record of such calls.
#[derive(Default)]
pub(crate) struct EarlyCalls {
    /// Has a step for each call. It moves to `EarlyCursors` when the cursor first stops.
    footprint: Footprint,
    /// Whether the query waits for one of these calls.
    is_calling: bool,
    /// Whether the query has locked its rows. Its later calls belong to fetches.
    has_locked: bool,
    /// The number of calls that are not due.
    ahead: u64,
    /// Its number in `EarlyCursors`.
    number: Option<u64>,
}

impl EarlyCalls {
    /// Records a pause of the cursor's query.
    pub fn note_pause(&mut self, request: &CallRequest, staged: &Staged) {
        if request.number == NEXT_FETCH {
            let ahead = request.arguments.iter().flatten().find_map(Datum::as_i64);
            self.ahead = ahead.unwrap_or_default().cast_unsigned();
            self.has_locked = true;
        }
        self.is_calling = !self.has_locked && is_volatile_call(request.number);
        if self.is_calling {
            self.footprint
                .begin_step(staged.main_query().and_then(|planned| subject_of(planned, request)));
            let callable = call_position(request.number).map(|at| &staged.callables[at]);
            if matches!(callable, Some(Callable::Routine(_))) {
                self.footprint.add_environment();
            }
        }
    }

    /// The footprint to which the statements of the running call belong, if that is an early one.
    pub fn footprint(&mut self) -> Option<&mut Footprint> {
        self.is_calling.then_some(&mut self.footprint)
    }

    /// Records the end of the cursor's start or of a fetch, under `depth` savepoints. `lease` is `None` if its query has ended.
    ///
    /// # Errors
    /// `0A000` if a statement has conflicted with its calls.
    pub fn note_fetch(
        &mut self,
        lease: Option<Weak<()>>,
        cursors: &mut EarlyCursors,
        depth: usize,
    ) -> Result<()> {
        let ahead = if lease.is_some() { self.ahead } else { 0 };
        if let Some(lease) = lease.filter(|_| self.number.is_none() && ahead > 0) {
            let footprint = std::mem::take(&mut self.footprint);
            self.number = Some(cursors.add(lease, footprint, depth));
        }
        let Some(number) = self.number else { return Ok(()) };
        cursors.note_fetch(number, ahead, depth)
    }
}

/// The table and the key of the locked row that a call decides about, if that key is among its arguments.
fn subject_of(planned: &Planned, request: &CallRequest) -> Option<(u32, Vec<u8>)> {
    let query = locking_query(&planned.query)?;
    let relation = query.only_table().filter(|_| !query.is_nested())?;
    let table =
        planned.tables.get(usize::from(relation)).filter(|table| !table.primary_key.is_empty())?;

    // Calls of one routine share their number.
    let mut sites = Vec::new();
    query.for_each_expr(&mut |expr| {
        expr.any(&mut |node| {
            if let ExprKind::Call(number, arguments) = &node.kind
                && *number == request.number
            {
                sites.push(arguments.iter().map(column_of).collect::<Vec<_>>());
            }
            false
        });
    });
    let ([columns], [values]) = (sites.as_slice(), request.arguments.as_slice()) else {
        return None;
    };
    let value =
        |attnum: &u16| values.get(columns.iter().position(|column| *column == Some(*attnum))?);
    let values: Vec<&Datum> = table.primary_key.iter().map(value).collect::<Option<_>>()?;
    Some((table.oid, codec::key::lookup(values)?))
}

/// The query with the locking clause, if it is the statement or the only source of its select list.
fn locking_query(query: &Query) -> Option<&Query> {
    match query.from.as_slice() {
        _ if !query.locks.is_empty() => Some(query),
        [JoinTree::Derived(source)] if query.returns_locked_rows() => match &source.rows {
            Rows::Query(inside) => locking_query(&inside.query),
            _ => None,
        },
        _ => None,
    }
}

fn column_of(expr: &Expr) -> Option<u16> {
    match &expr.kind {
        ExprKind::Column { attnum, .. } => Some(*attnum),
        ExprKind::Relabel(operand) => column_of(operand),
        _ => None,
    }
}

/// An open cursor with calls that are not due.
#[derive(Debug)]
struct PendingCalls {
    /// Lives as long as the cursor.
    lease: Weak<()>,
    footprint: Footprint,
    /// The number of calls that are due.
    due: u64,
    has_conflict: bool,
}

/// The effects of a cursor's calls, with the savepoint depths of its start and of its deepest fetch.
#[derive(Debug)]
struct EarlyEffects {
    opened_at: usize,
    fetched_at: usize,
    are_due: bool,
    has_undone_fetch: bool,
}

impl EarlyEffects {
    fn may_differ(&self) -> bool {
        !self.are_due || self.has_undone_fetch || self.fetched_at > self.opened_at
    }
}

/// The cursors of a transaction whose early calls may give other results than in PostgreSQL, by number.
#[derive(Debug, Default)]
pub struct EarlyCursors {
    last_number: u64,
    pending: Map<u64, PendingCalls>,
    /// Closing a cursor does not remove its entry.
    effects: Map<u64, EarlyEffects>,
}

impl EarlyCursors {
    /// Records the start of a cursor under `depth` savepoints, and returns its number.
    fn add(&mut self, lease: Weak<()>, footprint: Footprint, depth: usize) -> u64 {
        self.last_number += 1;
        let number = self.last_number;
        if footprint.has_effect_after(0) {
            let effects = EarlyEffects {
                opened_at: depth,
                fetched_at: depth,
                are_due: false,
                has_undone_fetch: false,
            };
            self.effects.insert(number, effects);
        }
        self.pending.insert(number, PendingCalls { lease, footprint, due: 0, has_conflict: false });
        number
    }

    /// Records a fetch under `depth` savepoints, after which `ahead` calls are not due.
    fn note_fetch(&mut self, number: u64, ahead: u64, depth: usize) -> Result<()> {
        let Some(calls) = self.pending.get_mut(&number) else { return Ok(()) };
        if calls.has_conflict {
            return Err(conflicting_statement());
        }
        calls.due = calls.footprint.steps().saturating_sub(ahead);

        if let Some(effects) = self.effects.get_mut(&number).filter(|effects| !effects.are_due) {
            effects.fetched_at = effects.fetched_at.max(depth);
            effects.are_due = !calls.footprint.has_effect_after(calls.due);
            if !effects.may_differ() {
                self.effects.remove(&number);
            }
        }
        if ahead == 0 {
            self.pending.remove(&number);
        }
        Ok(())
    }

    /// Records a statement of the transaction, which `add` adds to a footprint.
    pub fn note_statement(&mut self, add: impl FnOnce(&mut Footprint)) {
        self.pending.retain(|_, calls| calls.lease.strong_count() > 0);
        if self.pending.is_empty() {
            return;
        }
        let mut statement = Footprint::default();
        statement.begin_step(None);
        add(&mut statement);
        for calls in self.pending.values_mut() {
            calls.has_conflict |= calls.footprint.conflicts_after(calls.due, &statement);
        }
    }

    /// Records that the savepoints from a position on are released.
    pub fn note_release(&mut self, savepoint: usize) {
        self.effects.retain(|_, effects| {
            effects.opened_at = effects.opened_at.min(savepoint);
            effects.fetched_at = effects.fetched_at.min(savepoint);
            effects.may_differ()
        });
    }

    /// Records a rollback to a savepoint, which undoes the effects of the cursors that were opened since.
    pub fn note_rollback(&mut self, savepoint: usize) {
        self.effects.retain(|_, effects| {
            effects.has_undone_fetch |= effects.fetched_at > savepoint;
            effects.opened_at <= savepoint
        });
    }

    /// Checks that the transaction may commit.
    ///
    /// # Errors
    /// `0A000` if a cursor has had other effects than in PostgreSQL.
    pub fn check(&self) -> Result<()> {
        let action = if self.effects.values().any(|effects| effects.has_undone_fetch) {
            "rolling back a fetch from"
        } else if self.effects.values().any(|effects| !effects.are_due) {
            "stopping before the end of"
        } else {
            return Ok(());
        };
        let error = Error::unsupported(format!(
            "{action} a locking cursor whose condition or sort key has side effects"
        ));
        Err(error
            .with_detail("The cursor has made the calls for all its rows when it was opened.")
            .with_hint("Fetch until no row is left, or move the call to the select list."))
    }
}

/// Whether a routine is `setseed`, or the `random()` that follows it.
pub(crate) fn uses_seed(routine: &Routine) -> bool {
    routine.oid == RANDOM || routine.name == "setseed" && routine.schema == "pg_catalog"
}

/// The error for an early call that fetches from a cursor which others may use too.
pub(crate) fn early_fetch() -> Error {
    Error::unsupported(
        "fetching from another routine's cursor in a locking cursor's volatile condition",
    )
    .with_hint("Make the call after each fetch.")
}

fn conflicting_statement() -> Error {
    Error::unsupported(
        "sharing data between a locking cursor's volatile condition and the statements between its fetches",
    )
    .with_detail("The cursor has made the calls for all its rows when it was opened.")
    .with_hint("Declare the function STABLE, or call it after each fetch.")
}

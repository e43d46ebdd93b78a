//! The effects that a locking cursor has before its rows are fetched.
//!
//! A cursor whose condition or sort key has volatile calls makes them all at its start, in order to lock its rows.
//! PostgreSQL makes them as the fetches need rows. The effects are the same only if the cursor is read to its end, and
//! none of its fetches is rolled back. Otherwise the transaction must not commit.

use phantom_base::{Error, Map, Result};
use phantom_query::bound::{Expr, ExprKind, Query};
use phantom_statements::statement::{Planned, Prepared};
use phantom_types::Datum;

use crate::context::Context;

/// Whether a statement changes anything that outlasts it, apart from the state of `random()`.
pub(crate) fn has_lasting_effects(statement: &Prepared) -> bool {
    statement.query().is_none_or(|it| {
        it.query.is_write() || it.has_internal_requests || it.reports_effects || it.changes_session
    })
}

/// Whether a query has a volatile sort key and no calls above the sort, so that PostgreSQL makes all at the first fetch.
fn sorts_after_calls(query: &Query) -> bool {
    let is_key = |at: u16| query.sort.iter().any(|key| key.target == at);
    let targets = || (0..).zip(&query.targets);
    targets().any(|(at, target)| is_key(at) && target.expr.is_volatile())
        && targets().all(|(at, target)| is_key(at) || !target.expr.has_volatile_call())
}

fn is_at_limit(query: &Query, rows: usize) -> bool {
    let Some(Expr { kind: ExprKind::Const(Datum::Int8(limit)), .. }) = &query.limit else {
        return false;
    };
    !query.with_ties && usize::try_from(*limit).is_ok_and(|limit| rows >= limit)
}

/// One cursor's record of such effects.
#[derive(Default)]
pub(crate) struct EarlyEffects {
    /// Whether the query has locked its rows. Its later calls belong to fetches.
    pub has_locked: bool,
    /// Whether it has effects that PostgreSQL would not have had yet.
    is_ahead: bool,
    rows_fetched: usize,
    /// Its number in `EarlyCursors`.
    number: Option<u64>,
}

impl EarlyEffects {
    /// Records an effect of one of the query's calls.
    pub fn note_effect(&mut self) {
        self.is_ahead |= !self.has_locked;
    }

    /// Records a fetch that has got `rows` of `wanted` rows. Returns whether the cursor is still ahead.
    pub fn note_fetch(
        &mut self,
        planned: &Planned,
        rows: usize,
        wanted: usize,
        cx: &mut Context<'_>,
    ) -> bool {
        let query = &planned.query;
        self.has_locked = true;
        if !self.is_ahead || !planned.takes_locks() || query.locks_before_calls() {
            self.is_ahead = false;
            return false;
        }
        self.rows_fetched += rows;
        let is_read = rows < wanted
            || is_at_limit(query, self.rows_fetched)
            || wanted > 0 && sorts_after_calls(query);
        let number = *self.number.get_or_insert_with(|| cx.host.next_view());
        cx.host.note_early_fetch(number, is_read);
        self.is_ahead = !is_read;
        self.is_ahead
    }
}

/// A cursor with early effects, and the savepoint depths of its start and of its deepest fetch.
#[derive(Debug)]
struct EarlyCursor {
    opened_at: usize,
    fetched_at: usize,
    is_read: bool,
    has_undone_fetch: bool,
}

impl EarlyCursor {
    fn may_differ(&self) -> bool {
        !self.is_read || self.has_undone_fetch || self.fetched_at > self.opened_at
    }
}

/// The cursors of a transaction whose effects differ from PostgreSQL's, or still may. Closing one does not remove it.
#[derive(Debug, Default)]
pub struct EarlyCursors(Map<u64, EarlyCursor>);

impl EarlyCursors {
    /// Records the start or a fetch of a cursor under `depth` savepoints.
    pub fn note_fetch(&mut self, number: u64, is_read: bool, depth: usize) {
        let new =
            EarlyCursor { opened_at: depth, fetched_at: depth, is_read, has_undone_fetch: false };
        let cursor = self.0.entry(number).or_insert(new);
        cursor.fetched_at = cursor.fetched_at.max(depth);
        cursor.is_read = is_read;
        if !cursor.may_differ() {
            self.0.remove(&number);
        }
    }

    /// Records that the savepoints from a position on are released.
    pub fn note_release(&mut self, savepoint: usize) {
        self.0.retain(|_, cursor| {
            cursor.opened_at = cursor.opened_at.min(savepoint);
            cursor.fetched_at = cursor.fetched_at.min(savepoint);
            cursor.may_differ()
        });
    }

    /// Records a rollback to a savepoint, which undoes the effects of the cursors that were opened since.
    pub fn note_rollback(&mut self, savepoint: usize) {
        self.0.retain(|_, cursor| {
            cursor.has_undone_fetch |= cursor.fetched_at > savepoint;
            cursor.opened_at <= savepoint
        });
    }

    /// Checks that the transaction may commit.
    ///
    /// # Errors
    /// `0A000` if a cursor has had other effects than in PostgreSQL.
    pub fn check(&self) -> Result<()> {
        let action = if self.0.values().any(|it| it.has_undone_fetch) {
            "rolling back a fetch from"
        } else if self.0.values().any(|it| !it.is_read) {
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

//! Reads by key of rows that the session's transaction has written. They need no request.
//!
//! A leader lays the transaction's buffered writes over its stored rows, so it would return the same rows.
//! The commit checks that the rows and their table were not changed by others.

use phantom_base::panics::contain;
use phantom_executor::StoredRow;
use phantom_executor::point::TouchedKeys;
use phantom_leader::storage_key_of;
use phantom_leader::work::Level;
use phantom_memory::Meter;
use phantom_mvcc::OWN;
use phantom_mvcc::key::group_of_set;
use phantom_statement::Planned;
use phantom_types::{Datum, EvalContext};

use crate::driver::state::{Running, Session};

/// More than this is read at the leader, which has workers to copy it.
const BYTES_MAX: usize = 64 << 10;

/// The keys of a query, and the rows under them.
#[derive(Default)]
pub struct OwnRows {
    pub touched: TouchedKeys,
    pub found: Vec<Option<StoredRow>>,
}

impl OwnRows {
    /// The rows of a plain read by key, if the session's transaction has buffered all of them.
    pub fn of(session: &Session, planned: &Planned, parameters: &[Datum]) -> Option<Self> {
        let point = planned.point.as_ref().filter(|point| !point.watches_locks)?;
        let transaction = session.transaction.as_deref().filter(|_| !planned.takes_locks())?;
        let state = transaction.state();
        // The leader keeps snapshots and read sets, and knows whether advisory locks are lost.
        let needs_leader = state.level != Level::ReadCommitted
            || transaction.changes_catalog
            || session.running.as_ref().is_some_and(Running::hides_writes)
            || session.held().is_some()
            || !planned.sequences.is_empty();
        if needs_leader || !transaction.has_written_in(planned.tables.first()?) {
            return None;
        }
        let eval = EvalContext { meter: Meter::brief(), ..session.pg.eval() };
        let find_keys = || point.run(parameters, &eval).touches(&[], false);
        let touched =
            (!planned.query.may_be_volatile()).then(|| contain("routing", find_keys))?.ok()?;
        let (mut found, mut bytes) = (Vec::new(), 0);
        for (table, key, _) in point.places(&touched) {
            let written = state.groups.get(&group_of_set(table.set_of(key)))?;
            let row = written.overlay.get(&storage_key_of(table, key))?.row.as_deref();
            bytes += row.map_or(0, <[u8]>::len);
            if bytes > BYTES_MAX {
                return None;
            }
            found.push(row.map(|row| StoredRow { bytes: row.to_vec(), version: OWN }));
        }
        (!found.is_empty() && !eval.meter.ran_out()).then_some(Self { touched, found })
    }
}

//! Publishes the status of intents to readers as their records are applied, before any proposal is
//! answered.

use phantom_base::sync::Arc;
use phantom_base::{Error, GroupId, LogIndex, Timestamp, sqlstate};
use phantom_groups::{Applied, Observer, Replaced, Replication, records_span};
use phantom_lsm::{Direction, Engine, OpKind, Ops, Span};
use phantom_mvcc::intents::{RECORDS, read_floor, read_record};
use phantom_mvcc::{Horizon, IntentStatus};

use crate::commit_records::Records;
use crate::leader::Commits;

/// Passes applied intent records to the horizon, and remembers which transactions committed.
pub struct RecordWatcher(pub Arc<Horizon>, pub Arc<Commits>);

impl Observer for RecordWatcher {
    fn applied(&mut self, applied: &Applied<'_>) {
        let mut has_pending_intents = false;
        let ops = Ops::new(applied.batch.ops).map(|op| op.expect("a batch was checked before"));
        for op in ops {
            // Deletions are ignored: the horizon forgets a record once every read sees its intents.
            if op.keyspace == RECORDS && op.kind == OpKind::Put {
                if let Some((group, upto)) = read_floor(op.key, op.value) {
                    self.0.note_forgotten(group, upto);
                    continue;
                }
                let record = read_record(op.key, op.value);
                let (group, at, status) = record.expect("leaders write valid records");
                has_pending_intents |= status == IntentStatus::Pending;
                self.0.set_intent_status(group, at, status);
            }
        }
        if let Some(newest) = applied.seen_from {
            self.0.record_applied(applied.gid, newest);
            if !has_pending_intents {
                self.1.add(applied.gid, applied.batch.txn, newest);
            }
        }
    }

    fn forget(&mut self, gid: GroupId) {
        self.0.forget(gid);
    }

    fn reload(&mut self, replaced: &Replaced<'_>) -> Result<(), Error> {
        let Replaced { gid, engine, mark, floor } = replaced;
        load(engine, &self.0, *gid)?;
        if mark.newest > Timestamp::MIN {
            self.0.record_applied(*gid, mark.newest);
        }
        // Otherwise a commit inside the snapshot would be denied, and its client would repeat it.
        self.1.begin(*gid, *floor);
        Ok(())
    }
}

/// Initialises the horizon and the commit history from each readable group's flushed position. Call
/// once, after opening and before the first batch is applied.
///
/// # Errors
/// `XX001` for a record that does not decode.
pub fn begin(
    replication: &Replication,
    horizon: &Horizon,
    commits: &Commits,
    parts: &Records,
) -> Result<(), Error> {
    for group in replication.groups().filter(|group| replication.is_readable(*group)) {
        load(replication.engine(), horizon, group)?;
        parts.load(replication.engine(), group)?;
        let mark = replication.status(group).map_or_default(|status| status.mark);
        if mark.newest > Timestamp::MIN {
            horizon.record_applied(group, mark.newest);
            commits.begin(group, mark.newest);
        } else if mark.index > LogIndex(0) {
            commits.begin(group, replication.hlc());
        }
    }
    Ok(())
}

/// Loads a group's intent records from the engine, while none of its entries are applied.
pub(crate) fn load(engine: &Engine, horizon: &Horizon, group: GroupId) -> Result<(), Error> {
    let to_sql_error = |error: phantom_lsm::Error| Error::new(error.sqlstate(), error.to_string());
    let at = engine.snapshot();
    let (start, end) = records_span(group);
    let span = Span { start: Some(&start), end: Some(&end) };
    let mut records = engine.scan(&at, RECORDS, span, Direction::Forward).map_err(to_sql_error)?;
    while let Some((key, value)) = records.next().map_err(to_sql_error)? {
        if let Some((group, upto)) = read_floor(key, value) {
            horizon.note_forgotten(group, upto);
            continue;
        }
        let Some((group, at, status)) = read_record(key, value) else {
            return Err(Error::new(sqlstate::DATA_CORRUPTED, "the record of intents is damaged"));
        };
        horizon.set_intent_status(group, at, status);
    }
    Ok(())
}

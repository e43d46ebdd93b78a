//! Sequence values: reserved in ranges through the log, and handed out from memory.
//!
//! - A reserved value is never handed out by another leader. Values left at a leader change are lost.
//! - A statement gets its values before it runs, one for each call in its plan. If it produces more rows, it
//!   restarts with more values and returns those that it did not use.
//! - A sequence hands out no values while another transaction alters it: `nextval` waits for
//!   the outcome.
//! - Reservations are not part of the statement's transaction.
//! - A sequence is stored in its home, or else beside the catalog.
//!
//! ```text
//! reservation  the requests that reserve values
//! ```

mod reservation;

use phantom_base::sync::Arc;
use phantom_base::{Error, Map, mutant};
use phantom_catalog::{Position, Table};
use phantom_mvcc::Overlay;
use phantom_mvcc::key::FIRST_SET;
use phantom_types::{SequenceValues, VolatileState};

use super::active::Blocker;
use super::leaves_its_shard;
use super::shared::{Shared, stale_schema};
use super::transactions::schema::{SchemaLocks, schema_key_in};
use crate::catalog::number_key;

pub use reservation::SequenceReservation;

/// The first and the largest size of a reservation, unless a statement needs more. The size doubles each
/// time; it starts small because a leader change turns unused values into a gap.
const VALUES_MIN: u64 = 32;
const VALUES_MAX: u64 = 1_024;

/// The limit on the entries of `Sequences::superseded`.
const SUPERSEDED_MAX: usize = 256;

/// Requested values, as pairs of a sequence's OID and a count.
pub type Calls = Vec<(u32, u64)>;

/// The reserved values of each sequence.
#[derive(Default)]
pub struct Sequences {
    reserved: Map<u32, ReservedRange>,
    /// Reservations of restarted sequences, by storage id. They are kept because the restart may roll back.
    superseded: Map<u32, ReservedRange>,
}

/// The values of one sequence that are reserved and not yet handed out.
struct ReservedRange {
    values: SequenceValues,
    /// The size of the next reservation.
    next_count: u64,
    /// Whether the reservation reaches the end of the sequence.
    is_last: bool,
    /// The storage id and descriptor version that the values belong to.
    storage_and_version: (u32, u32),
    /// The sequence was altered: it continues from its current value, not from the end of the reservation.
    has_changed: bool,
}

/// A sequence with too few reserved values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Shortage {
    pub sequence: u32,
    /// The number of values needed.
    pub count: u64,
}

impl Sequences {
    /// Notes a sequence's current descriptor, so that values reserved before a change are not handed out.
    pub fn note_descriptor(&mut self, table: &Table) {
        let current = (table.storage_id, table.version);
        // Moving a sequence reads its position through a hidden sequence, while the move's lock keeps all
        // others from taking values.
        let of_moved = |oid| {
            self.reserved
                .get(&oid)
                .filter(|reserved| reserved.storage_and_version.0 == current.0)
                .or_else(|| self.superseded.get(&current.0))
        };
        if let Some(moved) = table.moved_oid().and_then(of_moved) {
            let values =
                SequenceValues { sequence: table.oid, left: 0, end: None, ..moved.values.clone() };
            self.reserved.insert(
                table.oid,
                ReservedRange { values, storage_and_version: current, ..*moved },
            );
        }
        if self.reserved.get(&table.oid).is_some_and(|held| held.storage_and_version.0 != current.0)
        {
            if self.superseded.len() >= SUPERSEDED_MAX {
                self.superseded.clear();
            }
            self.reserved
                .remove(&table.oid)
                .map(|held| self.superseded.insert(held.storage_and_version.0, held));
        }
        if !self.reserved.contains_key(&table.oid)
            && let Some(held) = self.superseded.remove(&current.0)
        {
            self.reserved.insert(table.oid, held);
        }
        let Some(held) = self.reserved.get_mut(&table.oid) else { return };
        if held.storage_and_version != current {
            held.storage_and_version = current;
            (held.values.left, held.values.end) = (0, None);
            (held.is_last, held.has_changed) = (false, true);
        }
    }

    /// Drops the reservations of a sequence whose position, stored under `key`, was overwritten.
    pub fn forget_at(&mut self, key: &[u8]) {
        self.reserved.retain(|_, held| number_key(held.storage_and_version.0) != key);
        self.superseded.retain(|storage, _| number_key(*storage) != key);
    }

    /// The position that an altered sequence continues from, which is not the end of its reservation.
    fn resume_position(&self, sequence: u32) -> Option<Position> {
        let values = &self.reserved.get(&sequence).filter(|held| held.has_changed)?.values;
        Some(if values.is_called {
            Position::After(values.next.wrapping_sub(values.increment))
        } else {
            Position::Before(values.next)
        })
    }

    /// Takes values for a statement, or takes none and returns the sequence that needs a reservation first.
    /// Returns fewer values than requested where a sequence ends or cycles.
    pub fn take(&mut self, calls: &Calls) -> Result<Vec<SequenceValues>, Shortage> {
        for (sequence, count) in calls {
            let is_enough = |held: &ReservedRange| {
                let ReservedRange { values, is_last, .. } = held;
                values.left >= *count || *is_last && values.left > 0 || values.end.is_some()
            };
            if !self.reserved.get(sequence).is_some_and(is_enough) {
                return Err(Shortage { sequence: *sequence, count: *count });
            }
        }
        let take = |(sequence, count): &(u32, u64)| {
            let held = &mut self.reserved.get_mut(sequence).expect("the sequence is cached").values;
            let left = held.left.min(*count);
            let taken = SequenceValues { left, ..held.clone() };
            held.next = value_after(&taken);
            held.left -= left;
            held.is_called |= left > 0;
            taken
        };
        Ok(calls.iter().map(take).collect())
    }

    /// Adds values to `volatile_state`, and returns whether they cover all calls. Returns `None` if a
    /// reservation is needed first.
    pub fn allocate_into(&mut self, calls: &Calls, volatile_state: &VolatileState) -> Option<bool> {
        let values = self.take(calls).ok()?;
        let mut all = values.iter().zip(calls);
        let is_enough = all.all(|(range, (_, count))| range.left >= *count || range.end.is_some());
        volatile_state.add(values);
        Some(is_enough)
    }

    /// Takes back a statement's unused values, unless later values have been handed out.
    pub fn give_back(&mut self, values: &[SequenceValues]) {
        for unused in values.iter().filter(|unused| unused.left > 0) {
            let Some(held) = self.reserved.get_mut(&unused.sequence) else { continue };
            if value_after(unused) == held.values.next {
                held.values.next = unused.next;
                held.values.left += unused.left;
                held.values.is_called = unused.is_called;
            }
        }
    }

    /// The size of the next reservation, which must cover `wanted` values.
    fn reservation_size(&self, sequence: u32, wanted: u64) -> u64 {
        if wanted == 0 {
            return 0; // It is only looked at.
        }
        self.reserved.get(&sequence).map_or(VALUES_MIN, |held| held.next_count).max(wanted)
    }

    /// Adds newly reserved values.
    fn fill(&mut self, values: SequenceValues, is_last: bool, storage_and_version: (u32, u32)) {
        let held = self.reserved.entry(values.sequence).or_insert_with(|| ReservedRange {
            values: SequenceValues { left: 0, ..values.clone() },
            next_count: VALUES_MIN,
            is_last,
            storage_and_version,
            has_changed: false,
        });
        if values.left > 0 {
            held.next_count = (2 * held.next_count).min(VALUES_MAX);
        }
        let follows = value_after(&held.values) == values.next
            && held.storage_and_version == storage_and_version
            && !held.has_changed;
        (held.is_last, held.storage_and_version, held.has_changed) =
            (is_last, storage_and_version, false);
        let SequenceValues { next, left, is_called, .. } = if follows {
            held.values.clone()
        } else {
            SequenceValues { left: 0, ..values.clone() }
        };
        held.values = SequenceValues { next, left: left + values.left, is_called, ..values };
    }

    /// Drops all reservations, since another leader may have reserved values or altered sequences.
    pub fn forget(&mut self) {
        *self = Self::default();
    }
}

/// Brings the reserved values of a query's sequences in line with their descriptors, as its transaction sees
/// them. Returns the lock to wait for if another transaction is altering a sequence that the query takes
/// values from.
///
/// `sequences` has each OID with its number of calls, and `carried` the descriptors that came with the
/// request.
///
/// # Errors
/// A stale schema, if one of the sequences was dropped or moved. In a home without `carried` descriptors, the
/// error instead makes the gateway run the query across groups, since this node's catalog may be the stale
/// one.
pub(super) fn refresh_sequences(
    shared: &mut Shared,
    sequences: &[(u32, u32)],
    carried: &[Arc<Table>],
    overlay: &Overlay,
    locks: SchemaLocks<'_>,
) -> Result<Option<Blocker>, Error> {
    if sequences.is_empty() {
        return Ok(None);
    }
    let catalog = shared.catalog.all_seen_by(overlay)?;
    let set = locks.set();
    let carried: Map<u32, _> = carried
        .iter()
        .filter(|_| !mutant!("home_lacks_uncommitted_sequences"))
        .map(|table| (table.oid, table))
        .collect();
    let is_lag_possible = set != FIRST_SET && carried.is_empty();
    for (oid, call_count) in sequences {
        // In a home, only the schema key is in the same log as the position.
        let is_current =
            |table: &&Arc<Table>| match table.home().filter(|_| table.sequence.is_some()) {
                Some(home) => {
                    home == set
                        && (shared.catalog.schema_version(set, *oid, overlay)
                            == Some(table.version)
                            || mutant!("home_sequence_unchecked"))
                }
                None => set == FIRST_SET,
            };
        let sequence =
            carried.get(oid).copied().or_else(|| catalog.table_by_oid(*oid)).filter(is_current);
        if (*call_count > 0 || sequence.is_none()) && locks.blocks_writers(*oid) {
            return Ok(Some(Blocker::Schema(schema_key_in(set, *oid))));
        }
        let sequence =
            sequence.ok_or_else(if is_lag_possible { leaves_its_shard } else { stale_schema })?;
        shared.sequences(set).note_descriptor(sequence);
    }
    Ok(None)
}

/// The value that follows a range.
fn value_after(values: &SequenceValues) -> i64 {
    values.next.wrapping_add(values.increment.wrapping_mul(values.left.cast_signed()))
}

/// The error for an exhausted sequence.
fn used_up(name: &str, increment: i64, limit: i64) -> Error {
    let which = if increment > 0 { "maximum" } else { "minimum" };
    let message = format!("nextval: reached {which} value of sequence \"{name}\" ({limit})");
    Error::new(phantom_base::sqlstate::SEQUENCE_GENERATOR_LIMIT_EXCEEDED, message)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn values(next: i64, left: u64) -> SequenceValues {
        SequenceValues { sequence: 7, next, increment: 1, left, is_called: next > 1, end: None }
    }

    #[test]
    fn values_are_issued_once_and_unused_ones_return_unless_later_ones_were_drawn() {
        let mut sequences = Sequences::default();
        let lacking = Err(Shortage { sequence: 7, count: 2 });
        assert_eq!(sequences.take(&vec![(7, 2)]), lacking);
        sequences.fill(values(1, 32), false, (7, 1));
        let first = sequences.take(&vec![(7, 10)]).unwrap();
        assert_eq!(first, [values(1, 10)]);
        let unused = values(4, 7);
        sequences.give_back(std::slice::from_ref(&unused));
        assert_eq!(sequences.take(&vec![(7, 1)]).unwrap(), [values(4, 1)]);
        sequences.give_back(&[unused]);
        assert_eq!(sequences.take(&vec![(7, 1)]).unwrap(), [values(5, 1)], "another has taken 4");
        assert_eq!(sequences.take(&vec![(7, 28)]), Err(Shortage { sequence: 7, count: 28 }));
        sequences.fill(values(33, 32), false, (7, 1));
        assert_eq!(sequences.take(&vec![(7, 28)]).unwrap(), [values(6, 28)]);
        // Another leader has reserved values in between.
        sequences.fill(values(100, 1), false, (7, 1));
        assert_eq!(sequences.take(&vec![(7, 1)]).unwrap(), [values(100, 1)]);
    }

    #[test]
    fn a_nearly_exhausted_sequence_returns_its_remaining_values() {
        let mut sequences = Sequences::default();
        let end = Some(used_up("s", 1, 3));
        sequences.fill(SequenceValues { end: end.clone(), ..values(3, 1) }, true, (7, 1));
        let taken = sequences.take(&vec![(7, 5)]).unwrap();
        assert_eq!(taken, [SequenceValues { end, ..values(3, 1) }]);
        assert_eq!(sequences.take(&vec![(7, 5)]).unwrap()[0].left, 0);
        // A cycling sequence returns its remaining values, then needs a new reservation.
        let mut sequences = Sequences::default();
        sequences.fill(values(3, 1), true, (7, 1));
        assert_eq!(sequences.take(&vec![(7, 5)]).unwrap(), [values(3, 1)]);
        assert_eq!(sequences.take(&vec![(7, 5)]), Err(Shortage { sequence: 7, count: 5 }));
    }
}

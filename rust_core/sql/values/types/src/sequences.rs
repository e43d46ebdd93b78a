//! Sequences as expressions see them: the values reserved for an evaluation, and the changes to
//! report to its session.

use std::cell::{Cell, RefCell};
use std::sync::Arc;

use minicbor::{Decode, Encode};
use phantom_base::cbor::{self, field, never_omitted};
use phantom_base::{Error, Result, Set, sqlstate};

/// A range of sequence values reserved for one evaluation.
#[derive(Clone, Debug, PartialEq, Encode, Decode)]
pub struct SequenceValues {
    /// The sequence's OID.
    #[n(0)]
    pub sequence: u32,
    /// The next value.
    #[n(1)]
    pub next: i64,
    /// The sequence's increment.
    #[n(2)]
    pub increment: i64,
    /// The number of values left.
    #[n(3)]
    pub left: u64,
    /// Whether the sequence has returned a value before `next`.
    #[n(4)]
    pub is_called: bool,
    /// The error to raise after the last value, if the sequence is exhausted there.
    #[cbor(n(5), with = "never_omitted", has_nil)]
    pub end: Option<Error>,
}

cbor::record!(SequenceValues, 6);

/// A message of NOTIFY.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Notification {
    /// Its channel.
    pub channel: Arc<str>,
    /// Its payload, which may be empty.
    pub payload: Arc<str>,
}

cbor::converted!(
    Notification as (&str, &str),
    |notification| (&notification.channel, &notification.payload),
    |(channel, payload)| {
        let valid = Notification::new(channel, payload).ok();
        let valid = valid.filter(|_| !channel.contains('\0') && !payload.contains('\0'));
        valid.ok_or_else(|| cbor::Malformed::message("an invalid notification"))
    }
);

impl Notification {
    /// The limit on the distinct notifications of a transaction, by `size_bytes`.
    pub const TRANSACTION_BYTES_MAX: usize = 4 << 20;

    /// Checks a channel and a payload against PostgreSQL's limits.
    ///
    /// # Errors
    /// `22023`.
    pub fn new(channel: &str, payload: &str) -> Result<Self> {
        let message = match (channel.len(), payload.len()) {
            (0, _) => "channel name cannot be empty",
            (64.., _) => "channel name too long",
            (_, 8_000..) => "payload string too long",
            _ => return Ok(Self { channel: channel.into(), payload: payload.into() }),
        };
        Err(Error::new(sqlstate::INVALID_PARAMETER_VALUE, message))
    }

    /// Its size, for limits.
    pub fn size_bytes(&self) -> usize {
        size_of::<Self>() + self.channel.len() + self.payload.len()
    }

    /// The error for exceeding `TRANSACTION_BYTES_MAX`.
    pub fn too_many() -> Error {
        let detail = format!("A transaction can send {} MiB.", Self::TRANSACTION_BYTES_MAX >> 20);
        Error::new(sqlstate::PROGRAM_LIMIT_EXCEEDED, "too many notifications in one transaction")
            .with_detail(detail)
    }
}

/// A change of one row, which the session needs in order to fire the table's triggers.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RowEvent {
    /// The table's OID.
    #[n(0)]
    pub table: u32,
    /// The encoded row before the change; `None` for an INSERT.
    #[cbor(n(1), with = "field")]
    pub old: Option<Vec<u8>>,
    /// The encoded row after the change; `None` for a DELETE.
    #[cbor(n(2), with = "never_omitted", has_nil)]
    pub new: Option<Vec<u8>>,
}

cbor::record!(RowEvent, 3..);

impl RowEvent {
    /// The limit on the events of one statement, in bytes.
    const STATEMENT_BYTES_MAX: usize = 256 << 20;

    /// Its size in memory, in bytes.
    pub fn size_bytes(&self) -> usize {
        size_of::<Self>() + self.old.iter().chain(&self.new).map(Vec::len).sum::<usize>()
    }
}

/// The side effects of an evaluation on sequences and on other sessions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SideEffects {
    /// The last value allocated from each sequence, with the most recently used sequence last.
    pub allocated: Vec<(u32, i64)>,
    /// The `setval` calls in order: sequence, value and `is_called`.
    pub set: Vec<(u32, i64, bool)>,
    /// The pids to signal: false cancels the statement, true terminates the session.
    pub signals: Vec<(u32, bool)>,
    /// The distinct calls of `pg_notify`, in order.
    pub notifications: Vec<Notification>,
    /// The changes of rows in the tables that the query watches, in order.
    pub events: Vec<RowEvent>,
}

impl SideEffects {
    /// Whether there are no side effects.
    pub fn is_empty(&self) -> bool {
        self.allocated.is_empty()
            && self.set.is_empty()
            && self.signals.is_empty()
            && self.notifications.is_empty()
            && self.events.is_empty()
    }

    fn record_allocated(&mut self, sequence: u32, value: i64) {
        self.allocated.retain(|(known, _)| *known != sequence);
        self.allocated.push((sequence, value));
    }

    /// Keeps only the allocated values, which survive a failed statement.
    #[must_use]
    pub fn only_allocated(self) -> Self {
        Self { allocated: self.allocated, ..Self::default() }
    }

    /// Splits the side effects into parts that each fit a message between nodes. Empty side effects give no
    /// parts.
    pub fn into_parts(mut self) -> Vec<Self> {
        const PART_BYTES: usize = 4 << 20;
        let events = std::mem::take(&mut self.events);
        let mut parts: Vec<Self> =
            Some(self).filter(|effects| !effects.is_empty()).into_iter().collect();
        let mut bytes = 0;
        for event in events {
            if parts.is_empty() || bytes >= PART_BYTES {
                parts.push(Self::default());
                bytes = 0;
            }
            bytes += event.size_bytes();
            parts.last_mut().expect("the list has a last part").events.push(event);
        }
        parts
    }

    /// Appends later side effects.
    #[must_use]
    pub fn then(mut self, later: Self) -> Self {
        later
            .allocated
            .into_iter()
            .for_each(|(sequence, value)| self.record_allocated(sequence, value));
        self.set.extend(later.set);
        self.signals.extend(later.signals);
        self.notifications.extend(later.notifications);
        self.events.extend(later.events);
        self
    }
}

/// A sequence's name and bounds, which `setval` checks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SequenceBounds {
    /// Its name.
    pub name: String,
    /// Its lowest value.
    pub min: i64,
    /// Its highest value.
    pub max: i64,
}

/// The error message of an evaluation that needs more sequence values than were reserved.
const USED_UP: &str = "the statement needs more sequence values than were reserved";

/// Whether an evaluation ran out of reserved sequence values. It is then restarted with more.
pub fn has_used_up_values(error: &Error) -> bool {
    error.sqlstate == sqlstate::INSUFFICIENT_RESOURCES && error.message == USED_UP
}

/// The sequences of one evaluation.
#[derive(Clone, Debug, Default)]
pub struct Sequences {
    values: RefCell<Vec<SequenceValues>>,
    side_effects: RefCell<SideEffects>,
    /// The notifications in `side_effects`, and their size.
    notified: RefCell<(Set<Notification>, usize)>,
    /// The size of the events in `side_effects`.
    event_bytes: Cell<usize>,
}

impl Sequences {
    pub fn add(&self, values: Vec<SequenceValues>) {
        self.values.borrow_mut().extend(values);
    }

    pub fn unused(&self) -> Vec<SequenceValues> {
        self.values.borrow().clone()
    }

    pub fn side_effects(&self) -> SideEffects {
        self.side_effects.borrow().clone()
    }

    pub fn side_effects_if_used_up(&self) -> SideEffects {
        let mut side_effects = self.side_effects().only_allocated();
        for values in self.values.borrow().iter().filter(|values| values.left > 0) {
            let distance = values.increment.wrapping_mul((values.left - 1).cast_signed());
            side_effects.record_allocated(values.sequence, values.next.wrapping_add(distance));
        }
        side_effects
    }

    pub fn next_value(&self, sequence: u32) -> Result<i64> {
        let mut all = self.values.borrow_mut();
        let is_left = |values: &&mut SequenceValues| values.sequence == sequence && values.left > 0;
        let Some(values) = all.iter_mut().find(is_left) else {
            let last = all.iter().rfind(|values| values.sequence == sequence);
            let end = last.and_then(|values| values.end.clone());
            return Err(
                end.unwrap_or_else(|| Error::new(sqlstate::INSUFFICIENT_RESOURCES, USED_UP))
            );
        };
        let left = values.left - 1;
        let next = values.next;
        // The addition can overflow after the sequence's last value, so it wraps.
        (values.left, values.next) = (left, next.wrapping_add(values.increment));
        values.is_called = true;
        self.side_effects.borrow_mut().record_allocated(sequence, next);
        Ok(next)
    }

    /// The last value allocated from `sequence`, or from any sequence if it is `None`.
    pub fn last_allocated(&self, sequence: Option<u32>) -> Option<i64> {
        let side_effects = self.side_effects.borrow();
        let mut latest_first = side_effects.allocated.iter().rev();
        let is_meant = |(oid, _): &&(u32, i64)| sequence.is_none_or(|sequence| sequence == *oid);
        latest_first.find(is_meant).map(|(_, value)| *value)
    }

    /// A sequence's `last_value` and `is_called`.
    ///
    /// # Errors
    /// The error that `has_used_up_values` detects, if the sequence's state was not supplied.
    pub fn state(&self, sequence: u32) -> Result<(i64, bool)> {
        let all = self.values.borrow();
        let mut known = all.iter().filter(|values| values.sequence == sequence);
        let values = known.next_back();
        let values = values.ok_or_else(|| Error::new(sqlstate::INSUFFICIENT_RESOURCES, USED_UP))?;
        let last =
            if values.is_called { values.next.wrapping_sub(values.increment) } else { values.next };
        Ok((last, values.is_called))
    }

    pub fn signal(&self, pid: u32, terminates: bool) {
        self.side_effects.borrow_mut().signals.push((pid, terminates));
    }

    pub fn notify(&self, notification: Notification) -> Result<()> {
        let (known, bytes) = &mut *self.notified.borrow_mut();
        if known.insert(notification.clone()) {
            *bytes += notification.size_bytes();
            self.side_effects.borrow_mut().notifications.push(notification);
        }
        if *bytes > Notification::TRANSACTION_BYTES_MAX {
            Err(Notification::too_many())
        } else {
            Ok(())
        }
    }

    pub fn report(&self, event: RowEvent) -> Result<()> {
        self.event_bytes.set(self.event_bytes.get() + event.size_bytes());
        if self.event_bytes.get() > RowEvent::STATEMENT_BYTES_MAX {
            let message = "the statement changes too many rows of tables with triggers";
            let limit = RowEvent::STATEMENT_BYTES_MAX >> 20;
            return Err(Error::new(sqlstate::PROGRAM_LIMIT_EXCEEDED, message)
                .with_detail(format!("Their old and new versions can take {limit} MiB."))
                .with_hint("Change the rows in several statements."));
        }
        self.side_effects.borrow_mut().events.push(event);
        Ok(())
    }

    pub fn set(&self, sequence: u32, value: i64, is_called: bool) {
        self.side_effects.borrow_mut().set.push((sequence, value, is_called));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn drawn_values_are_reported_with_the_latest_last() {
        let sequences = Sequences::default();
        let values = |sequence| SequenceValues {
            sequence,
            next: 1,
            increment: 1,
            left: 9,
            is_called: false,
            end: None,
        };
        sequences.add(vec![values(7), values(8)]);
        assert_eq!(sequences.state(7).unwrap(), (1, false));
        for sequence in [7, 8, 7] {
            sequences.next_value(sequence).unwrap();
        }
        assert_eq!(sequences.side_effects().allocated, [(8, 1), (7, 2)]);
        assert_eq!(
            (sequences.last_allocated(None), sequences.last_allocated(Some(8))),
            (Some(2), Some(1))
        );
        assert_eq!(sequences.state(7).unwrap(), (2, true));
        let later = SideEffects {
            allocated: vec![(8, 5)],
            set: vec![(7, 1, true)],
            ..SideEffects::default()
        };
        assert_eq!(sequences.side_effects().then(later).allocated, [(7, 2), (8, 5)]);
        assert!(has_used_up_values(&sequences.next_value(9).unwrap_err()));
    }
}

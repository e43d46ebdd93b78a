//! The large objects that a transaction has opened.

use phantom_base::{Error, Map, Result, Set, sqlstate};
use phantom_types::Datum;

/// The limit on the open descriptors of a transaction.
const DESCRIPTORS_MAX: usize = 1 << 16;

/// An open large object.
#[derive(Clone, Debug)]
pub(crate) struct Descriptor {
    pub object: u32,
    pub position: i64,
    /// The value of `Descriptors::changes` when its position last changed.
    pub moved_at: Option<u64>,
    /// If it is open only for reading: the object's version at that time.
    pub read_version: Option<Datum>,
}

/// A transaction's descriptors. A rollback to a savepoint closes the newer ones, and moves no position back.
#[derive(Debug, Default)]
pub struct Descriptors {
    /// Each has the value of `changes` before it was opened.
    open: Map<i32, (u64, Descriptor)>,
    free: Set<i32>,
    /// The number of times that a descriptor was opened or moved.
    changes: u64,
}

impl Descriptors {
    /// The state for `roll_back_to`.
    pub fn mark(&self) -> u64 {
        self.changes
    }

    /// Closes the descriptors that were opened after a mark.
    pub fn roll_back_to(&mut self, mark: u64) {
        if mark < self.changes {
            self.close_if(|order, _| order >= mark);
        }
    }

    /// Closes the descriptors that have moved since a mark, so that a repeated statement fails instead of moving them again.
    pub fn close_moved_since(&mut self, mark: u64) {
        self.close_if(|_, descriptor| descriptor.moved_at >= Some(mark));
    }

    pub(crate) fn move_to(&mut self, number: i32, position: i64) {
        if let Some((_, descriptor)) =
            self.open.get_mut(&number).filter(|(_, descriptor)| descriptor.position != position)
        {
            descriptor.position = position;
            descriptor.moved_at = Some(self.changes);
            self.changes += 1;
        }
    }

    /// Adds a descriptor under the lowest free number.
    pub(crate) fn add(&mut self, descriptor: Descriptor) -> Result<i32> {
        if self.open.len() >= DESCRIPTORS_MAX {
            let message =
                format!("a transaction can keep at most {DESCRIPTORS_MAX} large objects open");
            return Err(Error::new(sqlstate::PROGRAM_LIMIT_EXCEEDED, message));
        }
        let number = self.free.pop_first().unwrap_or(self.open.len().cast_signed() as i32);
        self.open.insert(number, (self.changes, descriptor));
        self.changes += 1;
        Ok(number)
    }

    pub(crate) fn get(&self, number: i32) -> Result<&Descriptor> {
        let unknown = || {
            Error::new(
                sqlstate::UNDEFINED_OBJECT,
                format!("invalid large-object descriptor: {number}"),
            )
        };
        self.open.get(&number).map(|(_, descriptor)| descriptor).ok_or_else(unknown)
    }

    pub(crate) fn close(&mut self, number: i32) {
        self.free.extend(self.open.remove(&number).map(|_| number));
    }

    pub(crate) fn close_all_of(&mut self, object: u32) {
        self.close_if(|_, descriptor| descriptor.object == object);
    }

    fn close_if(&mut self, is_closed: impl Fn(u64, &Descriptor) -> bool) {
        self.open.retain(|number, (order, descriptor)| {
            let closes = is_closed(*order, descriptor);
            self.free.extend(closes.then_some(*number));
            !closes
        });
    }
}

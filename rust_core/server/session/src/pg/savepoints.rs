//! Savepoints. The driver undoes a transaction's writes; the session undoes its settings, notifications and portals.

use phantom_base::{Error, Result, sqlstate};
use phantom_plpgsql::{DeferredMark, SeededRandom};
use phantom_settings::Settings;
use phantom_statement::LastValues;

use super::message::Request;
use super::portals::Portals;
use super::requests::Requests;
use super::transaction::{Block, Transaction, outside_block};
use super::utility::Notifications;

/// The limit on nested savepoints in a transaction.
const SAVEPOINTS_MAX: usize = 1 << 16;

#[derive(Debug)]
pub(super) struct Savepoint {
    name: String,
    /// The settings at this savepoint; `None` if none changed before the next savepoint.
    pub settings: Option<Box<Settings>>,
    /// See `Notifications::mark`.
    notified: usize,
    deferred: DeferredMark,
    /// See `Descriptors::mark`.
    pub descriptors: u64,
    /// For a restart point: the state of `currval` and `random()`, which other rollbacks keep.
    pub at_start: Option<Box<(LastValues, Option<SeededRandom>)>>,
}

/// A transaction's savepoints, together with the state that a rollback to one restores.
pub(super) struct Savepoints<'a> {
    pub transaction: &'a mut Transaction,
    pub settings: &'a mut Settings,
    pub notifications: &'a mut Notifications,
    pub portals: &'a mut Portals,
    pub requests: &'a mut Requests,
}

impl Transaction {
    /// Drops the savepoints from `from` on; returns the settings at the first, if any has changed
    /// since.
    fn leave_savepoints(&mut self, from: usize) -> Option<Box<Settings>> {
        self.savepoints.drain(from..).find_map(|savepoint| savepoint.settings)
    }

    /// The place of the innermost savepoint of a name.
    pub(super) fn find_savepoint(&self, name: &str, command: &str) -> Result<usize> {
        if !self.is_in_block() {
            return Err(outside_block(command));
        }
        let mut savepoints = self.savepoints.iter();
        savepoints.rposition(|savepoint| savepoint.name == name).ok_or_else(|| {
            let message = format!("savepoint \"{name}\" does not exist");
            Error::new(sqlstate::INVALID_SAVEPOINT_SPECIFICATION, message)
        })
    }
}

impl Savepoints<'_> {
    pub(super) fn declare(&mut self, name: &str) -> Result<()> {
        if self.transaction.block != Block::Open {
            return Err(outside_block("SAVEPOINT"));
        }
        self.add(name)
    }

    /// Creates a savepoint, also outside a block. That of a routine has no name.
    pub(super) fn add(&mut self, name: &str) -> Result<()> {
        if self.transaction.savepoints.len() == SAVEPOINTS_MAX {
            let message = format!("a transaction can have at most {SAVEPOINTS_MAX} savepoints");
            return Err(Error::new(sqlstate::PROGRAM_LIMIT_EXCEEDED, message));
        }
        let depth = self.transaction.depth();
        self.portals
            .values_mut()
            .for_each(|portal| portal.moved_at_depth = portal.moved_at_depth.min(depth));
        self.portals.current_rows().for_each(|row| row.note_savepoint(depth));
        let (name, notified) = (name.to_owned(), self.notifications.mark());
        let deferred = self.transaction.deferred_triggers.mark();
        self.transaction.savepoints.push(Savepoint {
            name,
            settings: None,
            notified,
            deferred,
            descriptors: self.transaction.descriptors.mark(),
            at_start: None,
        });
        self.transaction.is_known_to_driver = true;
        self.settings.nest(true);
        self.requests.send(Request::Savepoint);
        Ok(())
    }

    /// Releases a savepoint and those nested in it.
    pub(super) fn release(&mut self, at: usize) {
        let settings = self.transaction.leave_savepoints(at);
        if let Some(before) = &settings {
            self.settings.restore_read_only(before);
        }
        if let Some(around) = self.transaction.savepoints.last_mut()
            && around.settings.is_none()
        {
            around.settings = settings;
        }
        self.settings.nest(at > 0);
        self.portals.values_mut().for_each(|portal| portal.depth = portal.depth.min(at));
        self.transaction.early_cursors.note_release(at);
        self.requests.send(Request::Release(at));
    }

    /// Rolls back to a savepoint, keeping it and dropping those nested in it.
    pub(super) fn roll_back_to(&mut self, at: usize) {
        self.portals.close_since(self.requests, at);
        self.undo_since(at);
    }

    /// Like `roll_back_to`, but all portals stay.
    pub(super) fn undo_since(&mut self, at: usize) {
        self.portals.current_rows().for_each(|row| row.note_rollback(at));
        self.transaction.early_cursors.note_rollback(at);
        if let Some(settings) = self.transaction.leave_savepoints(at + 1) {
            self.settings.go_back(*settings);
        }
        let savepoint = self.transaction.savepoints.last_mut().expect("the savepoint exists");
        self.transaction.descriptors.roll_back_to(savepoint.descriptors);
        self.notifications.roll_back_to(savepoint.notified);
        self.transaction.deferred_triggers.roll_back_to(savepoint.deferred);
        if let Some(settings) = savepoint.settings.take() {
            self.settings.go_back(*settings);
        }
        self.requests.send(Request::RollbackTo(at));
    }
}

//! Utility statements that affect only the session, such as SET, SHOW and DISCARD.

mod notifications;

pub(super) use notifications::Notifications;
pub use notifications::{INBOX_BYTES_MAX, Notified, inbox_bytes};

use phantom_base::{Error, Result, sqlstate};
use phantom_settings::description;
use phantom_statement::needs::{self, Need};
use phantom_statement::{Discard, Fact, LastValues, SessionRequest, Utility};
use phantom_types::{Notification, SideEffects};

use super::message::Request;
use super::portals::Portal;
use super::session::PgSession;
use super::transaction::Block;

impl PgSession {
    /// Sets the `lock_timeout` of an internal session.
    pub fn limit_lock_waits(&mut self, timeout: &str) {
        let set = self.settings.set_at_startup("lock_timeout", timeout);
        set.expect("internal sessions have a valid timeout");
    }

    /// Moves an internal session to the database with this name and OID.
    pub fn serve_in(&mut self, name: &str, database: u32) {
        self.settings.enter_database(name, database);
    }

    /// Runs a utility statement, and returns its rows of text.
    pub(super) fn run_utility(&mut self, utility: &Utility) -> Result<Vec<Vec<String>>> {
        self.transaction.early_cursors.note_statement(|footprint| footprint.add_utility(utility));
        match utility {
            Utility::Set { name, value, local } => self.set(name, value.as_deref(), *local)?,
            Utility::SetModes { session, modes } => self.set_modes(*session, modes)?,
            Utility::Transaction(_)
            | Utility::Prepare { .. }
            | Utility::Execute { .. }
            | Utility::Fetch(_) => unreachable!("the caller handles these statements"),
            Utility::Close(name) => {
                self.portals.close_cursor(&mut self.requests, name.as_deref())?;
            }
            Utility::Show(Some(name)) => return Ok(vec![vec![self.settings.show(name)?]]),
            Utility::Show(None) => {
                let row = |(name, value): (&str, String)| {
                    vec![name.to_owned(), value, description(name).to_owned()]
                };
                return Ok(self.settings.show_all().into_iter().map(row).collect());
            }
            Utility::Reset(Some(name)) => {
                self.warn_of_reset(name);
                self.change_settings(|settings| settings.set(name, None))?;
            }
            Utility::Reset(None) => self.reset_settings(false)?,
            Utility::Discard(Discard::All) if self.transaction.block != Block::None => {
                return Err(inside_block("DISCARD ALL"));
            }
            Utility::Discard(Discard::All) => {
                self.statements.clear();
                self.portals.close_unless(&mut self.requests, Portal::is_utility);
                self.reset_settings(true)?;
                self.last_values = LastValues::default();
                self.notifications.unlisten(None);
                self.requests.send(Request::Unlock);
            }
            Utility::Discard(Discard::Sequences) => self.last_values = LastValues::default(),
            Utility::Vacuum { tag: "VACUUM", .. } if self.transaction.block != Block::None => {
                return Err(inside_block("VACUUM"));
            }
            Utility::Vacuum { notices, .. } => self.notices(notices),
            Utility::Constraints { named, deferred } => {
                self.warn_outside_block("SET CONSTRAINTS");
                self.change_settings(|settings| {
                    settings.set_constraints(named.as_deref(), *deferred);
                    Ok(())
                })?;
            }
            Utility::Listen(channel) => self.notifications.listen(channel)?,
            Utility::Unlisten(channel) => self.notifications.unlisten(channel.as_deref()),
            Utility::Notify(channel, payload) => {
                self.notifications.notify(Notification::new(channel, payload)?)?;
            }

            Utility::ImportSnapshot(_)
            | Utility::Maintain(_)
            | Utility::Discard(Discard::Plans | Discard::Temp) => {}
            Utility::Deallocate(None) => self.statements.clear(),
            Utility::Deallocate(Some(name)) => {
                if self.statements.remove(name).is_none() {
                    let message = format!("prepared statement \"{name}\" does not exist");
                    return Err(Error::new(sqlstate::INVALID_SQL_STATEMENT_NAME, message)
                        .with_routine("FetchPreparedStatement"));
                }
            }
        }
        Ok(Vec::new())
    }

    /// SET, or SET LOCAL.
    fn set(&mut self, name: &str, value: Option<&str>, local: bool) -> Result<()> {
        if local {
            self.warn_outside_block("SET LOCAL");
        }
        if value.is_none() {
            self.warn_of_reset(name);
        }
        self.change_settings(|settings| {
            if local { settings.set_local(name, value) } else { settings.set(name, value) }
        })
    }

    /// Adopts the cluster's value of a setting that sessions cannot change; `None` is its default.
    pub fn follow_cluster(&mut self, name: &str, value: Option<&str>) {
        self.settings.follow_cluster(name, value);
    }

    /// Shows or changes a setting for a statement that is about to run.
    ///
    /// # Errors
    /// As SHOW and SET.
    pub fn grant(&mut self, request: SessionRequest<'_>) -> Result<String> {
        match request {
            SessionRequest::Show(name) => self.settings.show(name),
            SessionRequest::ShowRaw(name) => self.settings.raw(name),
            SessionRequest::ReadFact(fact) => {
                assert_eq!(fact, Fact::Pid, "the driver handles this request");
                Ok(self.identity.pid.to_string())
            }
            SessionRequest::ExportSnapshot | SessionRequest::ImportSnapshot(_) => {
                unreachable!("the driver has the snapshots")
            }
            SessionRequest::LastValue(sequence) => {
                let LastValues { of_sequences: values, last_sequence: last } = &self.last_values;
                let last = last.filter(|oid| self.settings.format().names.name_of(*oid).is_some());
                needs::check(
                    sequence.or(last).map(Need::for_currval).as_slice(),
                    &self.settings.format().names,
                )?;
                let value = sequence.or(last).and_then(|sequence| values.get(&sequence));
                value.map(i64::to_string).ok_or_else(|| {
                    let name = sequence.and_then(|oid| self.settings.format().names.name_of(oid));
                    let what = match (sequence, name) {
                        (None, _) => "lastval".to_owned(),
                        (Some(oid), None) => format!("currval of sequence {oid}"),
                        (_, Some(name)) => format!("currval of sequence \"{name}\""),
                    };
                    let message = format!("{what} is not yet defined in this session");
                    Error::new(sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
                })
            }
            SessionRequest::Set { name, value, local } => {
                self.change_settings(|settings| {
                    if local { settings.set_local(name, value) } else { settings.set(name, value) }
                })?;
                self.settings.show(name)
            }
        }
    }

    /// Records a statement's sequence values for `currval` and `lastval`. A rollback does not
    /// undo this. Also queues the statement's notifications, which a rollback does discard.
    pub fn note_sequences(&mut self, side_effects: &SideEffects) {
        self.notifications.add_all(&side_effects.notifications);
        self.calls.events.extend_from_slice(&side_effects.events);
        let LastValues { of_sequences: values, last_sequence: last } = &mut self.last_values;
        for (sequence, value) in &side_effects.allocated {
            values.insert(*sequence, *value);
            *last = Some(*sequence);
        }
        for (sequence, value, is_called) in &side_effects.set {
            if *is_called {
                values.insert(*sequence, *value);
            }
        }
    }

    pub(super) fn set_modes(&mut self, session: bool, modes: &[(String, String)]) -> Result<()> {
        if !session {
            self.warn_outside_block("SET TRANSACTION");
        }
        self.change_settings(|settings| {
            modes.iter().try_for_each(|(name, value)| {
                if session {
                    settings.set(&format!("default_{name}"), Some(value))
                } else {
                    settings.set(name, Some(value))
                }
            })
        })
    }

    fn warn_of_reset(&mut self, name: &str) {
        if name == "transaction_isolation" {
            self.warn_outside_block("RESET TRANSACTION");
        }
    }

    /// Resets all settings. `with_role` resets the role too, as DISCARD ALL does and RESET ALL does
    /// not.
    fn reset_settings(&mut self, with_role: bool) -> Result<()> {
        self.change_settings(|settings| {
            if with_role {
                // This ends SET ROLE too.
                settings.set("session_authorization", None)?;
            }
            settings.reset_all();
            Ok(())
        })
    }
}

/// The error for a command that cannot run inside a transaction block.
fn inside_block(what: &str) -> Error {
    let message = format!("{what} cannot run inside a transaction block");
    Error::new(sqlstate::ACTIVE_SQL_TRANSACTION, message)
}

//! A session's side of LISTEN and NOTIFY.
//!
//! All three statements take effect when their transaction commits, and a rollback discards them. A
//! transaction sends equal notifications once. A session passes notifications to its client only
//! between transactions, and ends if too many wait. The driver carries them to other sessions.

use std::collections::VecDeque;

use phantom_base::sync::Arc;
use phantom_base::{Error, Result, Set, Severity, sqlstate};
use phantom_protocol::pg::codec;
use phantom_settings::Settings;
use phantom_types::Notification;

use crate::pg::buffers::Output;
use crate::pg::{PgSession, Request};

/// The limit on notifications that wait for a client.
pub const INBOX_BYTES_MAX: usize = 16 << 20;
/// The limit on the channels of a session.
const CHANNELS_MAX: usize = 100_000;
/// Notifications are written in portions of about this size, so that a slow client pauses them.
const PORTION_BYTES: usize = 64 << 10;

/// The notifications of a committed transaction.
#[derive(Debug, PartialEq, Eq)]
pub struct Notified {
    /// The database; each has its own channels.
    pub database: Arc<str>,
    /// The sender's pid.
    pub pid: u32,
    /// In the order of their first statements.
    pub notifications: Vec<Notification>,
}

#[derive(Debug)]
enum Action {
    Listen(Arc<str>),
    Unlisten(Option<Arc<str>>),
    Notify(Notification),
}

/// A session's channels, and its notifications in both directions.
#[derive(Debug, Default)]
pub(in crate::pg) struct Notifications {
    pub channels: Set<Arc<str>>,
    /// The actions that the open transaction performs when it commits.
    pending: Vec<Action>,
    /// The notifications among those, and their size.
    queued: Set<Notification>,
    queued_bytes: usize,
    /// Received notifications with their senders' pids, and their size.
    inbox: VecDeque<(u32, Notification)>,
    inbox_bytes: usize,
    /// Whether the client has yet to be warned that some were lost.
    has_gap: bool,
}

impl Notifications {
    pub fn listen(&mut self, channel: &str) -> Result<()> {
        if self.channels.len() + self.pending.len() - self.queued.len() >= CHANNELS_MAX {
            let message = format!("a session can listen on at most {CHANNELS_MAX} channels");
            return Err(Error::new(sqlstate::PROGRAM_LIMIT_EXCEEDED, message));
        }
        self.pending.push(Action::Listen(channel.into()));
        Ok(())
    }

    /// `None` is all channels.
    pub fn unlisten(&mut self, channel: Option<&str>) {
        self.pending.push(Action::Unlisten(channel.map(Arc::from)));
    }

    pub fn notify(&mut self, notification: Notification) -> Result<()> {
        self.add_all(&[notification]);
        self.check_size()
    }

    /// Queues the notifications of a query. That may have committed already, so nothing is refused.
    pub fn add_all(&mut self, notifications: &[Notification]) {
        for notification in notifications {
            if self.queued.insert(notification.clone()) {
                self.queued_bytes += notification.size_bytes();
                self.pending.push(Action::Notify(notification.clone()));
            }
        }
    }

    /// # Errors
    /// `54000` if the transaction has queued too much.
    pub fn check_size(&self) -> Result<()> {
        let fits = self.queued_bytes <= Notification::TRANSACTION_BYTES_MAX;
        if fits { Ok(()) } else { Err(Notification::too_many()) }
    }

    /// A position in the transaction, for `roll_back_to`. Its beginning is 0.
    pub fn mark(&self) -> usize {
        self.pending.len()
    }

    pub fn roll_back_to(&mut self, mark: usize) {
        for action in self.pending.drain(mark..) {
            if let Action::Notify(notification) = action {
                self.queued_bytes -= notification.size_bytes();
                self.queued.remove(&notification);
            }
        }
    }

    /// Writes the next portion of the waiting notifications. Returns whether there were any.
    pub(in crate::pg) fn write(&mut self, settings: &Settings, out: &mut Output) -> bool {
        let start = out.bytes.len();
        if std::mem::take(&mut self.has_gap) {
            let message = "notifications from another node were lost while it was unreachable";
            out.notices(
                settings,
                &[Error::new(sqlstate::WARNING, message).with_severity(Severity::Warning)],
            );
        }
        while out.bytes.len() - start < PORTION_BYTES
            && let Some((pid, one)) = self.inbox.pop_front()
        {
            self.inbox_bytes -= one.size_bytes();
            let encoding = settings.client_encoding();
            codec::write_message(&mut out.bytes, b'A', |out| {
                out.extend_from_slice(&pid.to_be_bytes());
                codec::write_encoded(out, &one.channel, encoding);
                codec::write_encoded(out, &one.payload, encoding);
            });
        }
        out.bytes.len() > start
    }
}

impl PgSession {
    /// Performs the pending actions of the committing transaction.
    pub(in crate::pg) fn commit_notifications(&mut self) {
        let state = &mut self.notifications;
        if state.pending.is_empty() {
            return;
        }
        (state.queued, state.queued_bytes) = (Set::new(), 0);
        let (was_listening, mut notifications) = (!state.channels.is_empty(), Vec::new());
        let has_unlisten = state.pending.iter().any(|action| matches!(action, Action::Unlisten(_)));
        for action in std::mem::take(&mut state.pending) {
            match action {
                Action::Listen(channel) => drop(state.channels.insert(channel)),
                Action::Unlisten(Some(channel)) => drop(state.channels.remove(&channel)),
                Action::Unlisten(None) => state.channels.clear(),
                Action::Notify(notification) => notifications.push(notification),
            }
        }
        // UNLISTEN also discards the notifications that have arrived during its transaction.
        if has_unlisten {
            state.inbox.retain(|(_, notification)| state.channels.contains(&notification.channel));
            state.inbox_bytes =
                state.inbox.iter().map(|(_, notification)| notification.size_bytes()).sum();
        }

        if state.channels.is_empty() == was_listening {
            self.requests.send(Request::Listening(!was_listening));
        }
        if !notifications.is_empty() {
            let database = Arc::clone(self.settings.database());
            let notified = Notified { database, pid: self.identity.pid, notifications };
            self.receive(&notified);
            self.requests.send(Request::Notify(Arc::new(notified)));
        }
    }

    /// Queues for the client the notifications on the channels that it listens on. Returns whether to step
    /// the session.
    pub fn receive(&mut self, notified: &Notified) -> bool {
        if *notified.database != *self.database() {
            return false;
        }
        let state = &mut self.notifications;
        let before = state.inbox.len();
        for one in notified
            .notifications
            .iter()
            .filter(|notification| state.channels.contains(&notification.channel))
        {
            state.inbox_bytes += one.size_bytes();
            state.inbox.push_back((notified.pid, one.clone()));
        }
        if state.inbox_bytes <= INBOX_BYTES_MAX {
            return state.inbox.len() > before;
        }
        (state.channels, state.inbox, state.inbox_bytes) = (Set::new(), VecDeque::new(), 0);
        let message = "terminating connection because too many notifications wait for it";
        let hint = "A listener must read its connection, and keep its transactions short.";
        self.end(&Error::new(sqlstate::PROGRAM_LIMIT_EXCEEDED, message).with_hint(hint));
        true
    }

    /// Notes that notifications from another node were lost, whatever their channels.
    pub fn miss_notifications(&mut self) {
        self.notifications.has_gap = true;
    }
}

/// The size of the notifications that wait for a session's client.
pub fn inbox_bytes(session: &PgSession) -> usize {
    session.notifications.inbox_bytes
}

//! Routes cancel requests and signals to their sessions. A pid names a node, and a front of that node.

use std::ops::Range;

use phantom_base::sync::Arc;
use phantom_base::{Error, Result, Severity, sqlstate};
use phantom_gateway::front::FrontId;

use super::directory::{Directory, FrontMessage};
use super::state::Session;
use super::terminations::TerminationMessage;
use super::{PID_NODES, SLOT_BITS, SessionId};
use crate::pg::Identity;

/// The pid of a node's session.
pub(super) fn pid_of(node: u32, id: SessionId) -> u32 {
    let slot = (id & ((1 << SLOT_BITS) - 1)) as u32;
    (node % PID_NODES) << SLOT_BITS | slot
}

/// The part of a pid that names its node.
pub fn node_part(pid: u32) -> u32 {
    pid >> SLOT_BITS
}

/// Tells a session that its signal has found no target.
pub(super) fn warn_of_no_session(sender: &mut Session, pid: u32) {
    sender.warn(format!("PID {} is not a PostgreSQL backend process", pid.cast_signed()));
}

/// The error with which a signal ends a session, or else only its statement.
pub(super) fn interruption(terminates: bool) -> Error {
    let error = if terminates {
        let message = "terminating connection due to administrator command";
        Error::new(sqlstate::ADMIN_SHUTDOWN, message).with_severity(Severity::Fatal)
    } else {
        Error::new(sqlstate::QUERY_CANCELED, "canceling statement due to user request")
    };
    error.with_routine("ProcessInterrupts")
}

/// The cancel requests and signals that leave a front.
pub struct Signals {
    /// The part of a pid that names this node.
    pid_node: u32,
    front: FrontId,
    directory: Arc<Directory>,
    /// Cancel requests to forward to other nodes.
    cancels: Vec<(u32, Identity)>,
    /// Signals to forward to other nodes: node, pid, and whether to terminate.
    forwarded: Vec<(u32, u32, bool)>,
    /// The messages of terminations with a timeout, for other nodes.
    terminations: Vec<TerminationMessage>,
}

impl Signals {
    pub(super) fn new(node: u32, front: FrontId, directory: Arc<Directory>) -> Self {
        Self {
            pid_node: node % PID_NODES,
            front,
            directory,
            cancels: Vec::new(),
            forwarded: Vec::new(),
            terminations: Vec::new(),
        }
    }

    /// The pids that belong to this node.
    pub(super) fn own_pids(&self) -> Range<u32> {
        self.pid_node << SLOT_BITS..(self.pid_node + 1) << SLOT_BITS
    }

    /// Passes a request to cancel a statement to the node and the front that its pid names.
    pub(super) fn cancel_anywhere(&mut self, session: Identity) {
        let node = node_part(session.pid);
        if node == self.pid_node {
            self.post_cancel(session);
        } else {
            self.cancels.push((node, session));
        }
    }

    /// Passes a request to cancel a statement to the front of its session on this node.
    pub fn post_cancel(&self, session: Identity) {
        self.post_to_pid(session.pid, FrontMessage::Cancel(session));
    }

    /// Takes the cancel requests to forward, each with the part of its pid that names a node.
    pub fn take_cancels(&mut self) -> Vec<(u32, Identity)> {
        std::mem::take(&mut self.cancels)
    }

    /// Queues the signals that a statement has sent, and warns of pids that match no session.
    ///
    /// # Errors
    /// `57014` if the statement has cancelled itself.
    pub(super) fn send(&mut self, sender: &mut Session, signals: &[(u32, bool)]) -> Result<()> {
        let targets = sender.running.as_ref().and_then(|running| running.signal_targets.clone());
        for (pid, terminates) in signals {
            let node = node_part(*pid);
            if *pid == sender.pg.identity().pid {
                if *terminates {
                    sender.cancel(interruption(true));
                    self.post_signal(*pid, true);
                }
                return Err(interruption(false));
            } else if !targets.as_ref().is_some_and(|targets| targets.has(*pid)) {
                // A session may have got the pid since, and the sender's right to signal it is unchecked.
                warn_of_no_session(sender, *pid);
            } else if node == self.pid_node && self.directory.by_pid.lock().contains_key(pid) {
                self.post_signal(*pid, *terminates);
            } else if node != self.pid_node && node > 0 {
                self.forwarded.push((node, *pid, *terminates));
            } else {
                warn_of_no_session(sender, *pid);
            }
        }
        Ok(())
    }

    /// Passes a signal to the front of a session on this node.
    pub fn post_signal(&self, pid: u32, terminates: bool) {
        self.post_to_pid(pid, FrontMessage::Signal(pid, terminates));
    }

    /// Takes the signals to forward to other nodes: node, pid, and whether to terminate.
    pub fn take_far_signals(&mut self) -> Vec<(u32, u32, bool)> {
        std::mem::take(&mut self.forwarded)
    }

    /// Passes a termination's message to the node and the front that it names.
    pub(super) fn send_termination(&mut self, message: TerminationMessage) {
        if node_part(message.addressee()) == self.pid_node {
            self.post_termination(message);
        } else {
            self.terminations.push(message);
        }
    }

    /// Passes a termination's message to a front of this node.
    pub fn post_termination(&self, message: TerminationMessage) {
        self.post_to_pid(message.addressee(), FrontMessage::Termination(message));
    }

    /// Takes the messages of terminations to forward to other nodes.
    pub fn take_terminations(&mut self) -> Vec<TerminationMessage> {
        std::mem::take(&mut self.terminations)
    }

    /// Posts a message to the front of a pid of this node.
    fn post_to_pid(&self, pid: u32, message: FrontMessage) {
        self.directory.post(self.front.owner_of(pid.into()), message);
    }
}

//! The events and commands of the Redis listener.

use std::sync::Arc;

use phantom_protocol::resp::Command;
use phantom_session::pg::Admission;
use phantom_session::resp::{Binding, Mode};

use super::{Channel, Sharing};
use crate::net::ConnId;

/// An event of the Redis listener.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RespEvent {
    /// A client has sent its first bytes: its address, and how it authenticates. Answered by `Reply`.
    Opened(ConnId, String, Admission),
    /// Commands to execute, and the result of `RespSession::plain_mode`. Answered by `Reply`.
    Commands(ConnId, Vec<Command>, Option<Mode>),
    /// The client sends no more, or the node is stopping, so blocking commands must end.
    Ended(ConnId),
    /// The connection is gone.
    Closed(ConnId),
    /// The bound tables have changed: the number of the change, and all of them.
    Bindings(u64, Vec<Binding>),
}

/// A command for the Redis listener.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RespCommand {
    /// The remaining replies to a batch, and the connection's mode from now on.
    Reply(ConnId, Vec<u8>, Mode),
    /// Early replies to a batch.
    Send(ConnId, Vec<u8>),
    /// A published message for subscribers.
    Push(Vec<ConnId>, Vec<u8>),
    /// Closes a connection once its output is sent.
    Close(ConnId),
    /// Sets whether `maxmemory` is exceeded.
    SetFull(bool),
    /// Answers `Bindings` with the statement for GET of each key prefix.
    SetBoundGets(u64, Vec<(String, String)>),
    /// Sends the events of this listener and of search to a new serving process.
    RouteTo(Arc<Channel>),
    /// Adds a secondary serving process, until the next `RouteTo`.
    AddRoute(Arc<Channel>),
    /// Sets the requests that secondary processes may take.
    Share(Sharing),
}

//! Events from the reactor to the control plane, and the commands that it sends back.
//!
//! Both are asynchronous. A late command whose connection, session or token is gone is ignored.
//! Failures are reported as events.

mod channel;
mod encoding;
mod resp;
mod sharing;

use std::sync::Arc;

use phantom_base::{GroupId, Nanos, NodeId};
use phantom_groups::Peers;
use phantom_protocol::http::{Request, Response};
use phantom_session::SessionId;
use phantom_session::health::Profile;
use phantom_session::pg::Admission;

pub use self::channel::{Channel, Message, read_frame, write_frame};
pub use self::resp::{RespCommand, RespEvent};
pub use self::sharing::Sharing;
use crate::net::{ConnId, ListenerId};

/// A link's random ID, chosen by the dialling node and sent on both streams.
pub type LinkName = [u8; 16];

/// An event for the control plane.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// An event of the core, as CBOR.
    Core(Vec<u8>),
    /// Groups without a leader, whose timers have run out.
    ElectionDue(Vec<GroupId>),
    /// A message of a peer's control plane.
    Control(NodeId, Vec<u8>),
    /// The completion of a command with a token, such as a read, write or barrier: token and CBOR.
    Ended(u64, Vec<u8>),
    /// The completion of a read of changes: token, CBOR, and the page.
    Page(u64, Vec<u8>, Vec<u8>),
    /// The completion of `Command::Sql`: token and CBOR.
    Results(u64, Vec<u8>),
    /// An event of the Redis listener.
    Resp(RespEvent),
    /// A session requests a decision: the session, its event number, the kind, and CBOR.
    Session(SessionId, u64, &'static str, Vec<u8>),
    /// The first message on an incoming peer connection. Answered by `Say` or `Adopt`.
    First {
        /// The connection.
        conn: ConnId,
        /// The remote address.
        from: String,
        /// The node that its certificate names; none where nothing is encrypted.
        certified: Option<String>,
        /// The message, without its length prefix.
        message: Vec<u8>,
    },
    /// The answer to a `Dial`.
    Answer {
        /// The dial's token.
        token: u64,
        /// Its connection, which waits for `Adopt` or `Close`.
        conn: ConnId,
        /// The node that its certificate names; none where nothing is encrypted.
        certified: Option<String>,
        /// The message, without its length prefix.
        message: Vec<u8>,
    },
    /// A dial failed, or its connection closed before it was adopted.
    DialFailed {
        /// The dial's token.
        token: u64,
        /// A readable reason.
        why: String,
        /// The peer was reachable, but the TLS handshake failed.
        is_refused: bool,
    },
    /// A TLS handshake with another node failed. Rate-limited: see `connections::distrust`.
    Distrusted {
        /// The other node's address.
        with: String,
        /// This node has dialled.
        dialled: bool,
        /// A readable reason.
        why: String,
    },
    /// An admin request other than a health check. Answered by `Respond`.
    Http {
        /// The connection.
        conn: ConnId,
        /// Its address.
        from: String,
        /// The authentication that the connection provides or requires.
        admission: Admission,
        /// The request.
        request: Request,
    },
    /// A request to the search listener. Answered by `Respond`.
    Search {
        /// The connection.
        conn: ConnId,
        /// Its address.
        from: String,
        /// The authentication that the connection provides or requires.
        admission: Admission,
        /// The request.
        request: Request,
    },
    /// A link is up; the core has been notified.
    LinkUp(NodeId, LinkName),
    /// A link went down, or failed before it was complete, with the reason.
    LinkDown(NodeId, LinkName, String),
    /// A listener has reached its connection limit.
    ListenerFull(ListenerId),
    /// A listener failed to accept a connection, with the reason.
    AcceptFailed(ListenerId, String),
    /// The client listeners are closed, and the last client has gone.
    ClientsGone,
    /// A turn was slow: its duration in milliseconds, and a breakdown by phase.
    SlowTurn(u64, String),
    /// A panic was contained, and has failed one request.
    Panic(phantom_base::panics::Report),
}

/// A peer's identity, from its handshake message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Peer {
    /// Its number.
    pub node: NodeId,
    /// The count of its starts.
    pub incarnation: u32,
    /// The feature word of its release (`phantom_groups::features::FEATURES`).
    pub features: u64,
}

/// A command from the control plane.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    /// Answers an event of a session.
    Resume(SessionId, u64, Vec<u8>),
    /// Reads system rows: a token, the group, spans as CBOR.
    ReadRows(u64, GroupId, Vec<u8>),
    /// Writes system rows: a token, the group, writes as CBOR.
    WriteRows(u64, GroupId, Vec<u8>),
    /// Waits until all that was committed before is applied here: a token, the group.
    Barrier(u64, GroupId),
    /// Runs a statement as the first role: a token, and its text.
    Run(u64, String),
    /// Opens, uses or closes an internal session: a token, and the command as CBOR.
    Sql(u64, Vec<u8>),
    /// A command for the Redis listener.
    Resp(RespCommand),
    /// Lists the temporary schemas and their owners: a token.
    TemporarySchemas(u64),
    /// Asks for the distributed and reference tables of all databases: a token.
    DistributedTables(u64),
    /// Lists the writes to tables since their last ANALYZE: a token, and whether to list all tables.
    Churn(u64, bool),
    /// Lists the estimated size of each shard.
    ShardSizes(u64),
    /// Names the indexes of earlier releases that queries may read; `None` is all of them.
    ClearIndexes(Option<Vec<u32>>),
    /// Asks for the counts of work of the groups that this node leads.
    Loads(u64),
    /// Asks for this node's statement statistics: a token, and whether to reset them first.
    StatementStatistics(u64, bool),
    /// Founds this node's replica of a shard group whose voters are the cluster's founders.
    AddGroup(GroupId),
    /// Changes members, makes or drops a replica, or moves a snapshot: a token, and CBOR.
    Replica(u64, Vec<u8>),
    /// Sends a peer's control plane a large message, on the bulk stream.
    Bulk(NodeId, Vec<u8>),
    /// The coordinator's commands for each of some commits across groups: their numbers, and CBOR.
    Commit(Vec<u64>, Vec<u8>),
    /// Collects the lock waits of all groups: a token.
    LockWaits(u64),
    /// Searches a local shard replica: a token, the group, the table's OID and version, and JSON.
    Search(u64, GroupId, (u32, u32), Vec<u8>),
    /// A command for backups and change feeds: a token, and CBOR.
    Changes(u64, Vec<u8>),
    /// Asks for the state of the local search indexes: a token.
    SearchIndexes(u64),
    /// Fails a waiting request with `40P01`: a token, its group, its transaction, its number.
    BreakDeadlock(u64, GroupId, [u8; 16], u64),
    /// Commits the held parts of a transaction: a token, the transaction, its participants.
    CommitHeld(u64, [u8; 16], Vec<GroupId>),
    /// Discards a held part: a token, the transaction, the group.
    DiscardHeld(u64, [u8; 16], GroupId),
    /// Begins elections.
    Campaign(Vec<GroupId>),
    /// Transfers leadership: a token, the group, and the transfer target (`NONE` for any). The
    /// completion reports whether the transfer could start.
    Leave(u64, GroupId, NodeId),
    /// Like `Leave`, if the group's open transactions end within this time. New ones wait meanwhile.
    LeaveWhenIdle(u64, GroupId, NodeId, Nanos),
    /// Responds to an admin or search request.
    Respond(ConnId, Response),
    /// Updates the facts about the node that only the control plane knows.
    Describe(Arc<Profile>),
    /// Looks up a role for a login: a token, the role's name, and the client's address.
    Role(u64, String, String),
    /// Gives a leadership up.
    StepDown(GroupId),
    /// Completes the token in this turn, when all earlier commands are executed and visible.
    Look(u64),
    /// Sends a peer's control plane a message.
    Control(NodeId, Vec<u8>),
    /// Connects to a numeric address and sends a first message. The reply arrives as an event.
    Dial {
        /// Identifies the dial in the resulting event.
        token: u64,
        /// The numeric address.
        to: String,
        /// The message, without its length prefix.
        message: Vec<u8>,
    },
    /// Like `Dial`, over a connection that its peer has spliced: a token, the connection, a message.
    DialThrough(u64, ConnId, Vec<u8>),
    /// Answers a `First` event, and from then on relays the connection's bytes to and from a numeric
    /// address: the connection, the address, and the answer.
    Splice(ConnId, String, Vec<u8>),
    /// Sends a message on a peer connection that is not part of a link, then closes it.
    Say(ConnId, Vec<u8>),
    /// Makes a connection a stream of a link. The link is up once it has all its streams.
    Adopt {
        /// The connection.
        conn: ConnId,
        /// The peer at the other end.
        peer: Peer,
        /// The link's ID.
        link: LinkName,
        /// The stream's number within the link.
        stream: u8,
        /// The handshake reply to send first, without its length prefix; `None` if this node
        /// dialled.
        message: Option<Vec<u8>>,
    },
    /// Closes a peer or admin connection.
    Close(ConnId),
    /// Adopts a newer list of nodes, and cuts the links to nodes that it lacks.
    SetPeers(Peers),
    /// Cuts the link to a peer.
    Cut(NodeId),
    /// Clients are served from now on.
    OpenClients,
    /// Closes the client listeners. Sessions end once idle, or after this grace period.
    Drain(Nanos),
    /// Flushes all links and shuts down their write sides. A link ends once its peer closes too.
    FinishLinks,
}

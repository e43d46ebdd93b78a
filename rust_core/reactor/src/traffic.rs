//! What the reactor tells the control plane, and what that says back.
//!
//! Nothing waits for an answer: a verb that comes late finds its connection, session or token gone,
//! and is nothing then. What could not be done comes back as an event.

use std::sync::Arc;

use phantom_base::{GroupId, Nanos, NodeId};
use phantom_node::health::Profile;
use phantom_node::session::SessionId;
use phantom_wire::http::{Request, Response};
use phantom_wire::pg::Admission;

use crate::net::{ConnId, ListenerId};

/// A name of a link, drawn by who dialled it: both its streams say it.
pub type LinkName = [u8; 16];

/// Something for the control plane.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// What happened in the core, as CBOR.
    Core(Vec<u8>),
    /// Groups without a leader, whose timers have run out.
    ElectionDue(Vec<GroupId>),
    /// A message of a peer's control plane.
    Control(NodeId, Vec<u8>),
    /// The end of what has a token, a read, a write, a barrier: the token and CBOR.
    Ended(u64, Vec<u8>),
    /// A session wants something decided: which event of it, its kind, CBOR.
    Session(SessionId, u64, &'static str, Vec<u8>),
    /// The first message of a connection at the peer door, and from where it comes. It is answered
    /// by `Say` or `Adopt`.
    First {
        /// Which connection.
        conn: ConnId,
        /// Its address, for people.
        from: String,
        /// The node that its certificate names; none where nothing is encrypted.
        certified: Option<String>,
        /// Without its length.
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
        /// Without its length.
        message: Vec<u8>,
    },
    /// A dial came to nothing, or its connection ended before it was adopted.
    DialFailed {
        /// The dial's token.
        token: u64,
        /// For people.
        why: String,
        /// Somebody was there, and the two did not believe each other.
        is_refused: bool,
    },
    /// A node did not believe another, and which end of the connection this is. Not told of each: see
    /// `doors::distrust`.
    Distrusted {
        /// Where the other is, or was.
        with: String,
        /// This node has dialled.
        dialled: bool,
        /// For people.
        why: String,
    },
    /// A request at the admin door that is no health check. It is answered by `Respond`.
    Http {
        /// Which connection.
        conn: ConnId,
        /// Its address.
        from: String,
        /// Whom it may be, as far as the connection tells.
        admission: Admission,
        /// What it wants.
        request: Request,
    },
    /// A link is up; the core has been told.
    LinkUp(NodeId, LinkName),
    /// A link is down, and why; or what was adopted for one has come to nothing.
    LinkDown(NodeId, LinkName, String),
    /// A door has no room for more connections.
    DoorFull(ListenerId),
    /// A door could not take a connection just now.
    AcceptFailed(ListenerId, String),
    /// Doors of clients are closed and no client is left.
    ClientsGone,
    /// A turn took long: milliseconds, and which of its parts.
    SlowTurn(u64, String),
}

/// Another node, as its greeting says.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Peer {
    /// Its number.
    pub node: NodeId,
    /// The count of its starts.
    pub incarnation: u32,
    /// What its release can read (`phantom_node::FEATURES`).
    pub features: u64,
}

/// Something that the control plane wants.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verb {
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
    /// Asks which schemas of temporary tables there are, and whose: a token.
    TemporarySchemas(u64),
    /// Asks for the distributed and reference tables of all databases: a token.
    DistributedTables(u64),
    /// Adds this node's replica of the next shard group; any other group is ignored.
    AddGroup(GroupId),
    /// The coordinator's commands for a commit across groups: its number, and CBOR.
    Commit(u64, Vec<u8>),
    /// Collects the lock waits of all groups: a token.
    LockWaits(u64),
    /// Fails a waiting request with `40P01`: a token, its group, its transaction, its number.
    BreakDeadlock(u64, GroupId, [u8; 16], u64),
    /// Begins elections.
    Campaign(Vec<GroupId>),
    /// Hands a leadership over: a token, the group, and to whom; `NONE` is anybody. Its end tells whether
    /// that could lead.
    Leave(u64, GroupId, NodeId),
    /// Answers a request at the admin door.
    Respond(ConnId, Response),
    /// Says what the node is, as far as the core cannot know.
    Describe(Arc<Profile>),
    /// Asks what is known of a role: a token, its name, and whence somebody wants to be it.
    Role(u64, String, String),
    /// Gives a leadership up.
    StepDown(GroupId),
    /// Has this token end with this turn: what was said before is done then, and can be seen.
    Look(u64),
    /// Sends a peer's control plane a message.
    Control(NodeId, Vec<u8>),
    /// Connects to a numeric address and says a first message; the answer is an event.
    Dial {
        /// Names it in the answer.
        token: u64,
        /// Numeric.
        to: String,
        /// Without its length.
        message: Vec<u8>,
    },
    /// Says a message on a connection that is no link, and closes it then.
    Say(ConnId, Vec<u8>),
    /// Makes a connection a stream of a link. The link is up once it has all its streams.
    Adopt {
        /// Which connection.
        conn: ConnId,
        /// Whose link.
        peer: Peer,
        /// Which link of that peer.
        link: LinkName,
        /// Which of its streams.
        stream: u8,
        /// What is said first, without its length; nothing where the peer was dialled.
        message: Option<Vec<u8>>,
    },
    /// Closes a connection that is no client's.
    Close(ConnId),
    /// Cuts the link to a peer.
    Cut(NodeId),
    /// Clients are served from now on.
    OpenClients,
    /// Closes the doors of clients; sessions end once they are idle, and all after so long.
    Drain(Nanos),
    /// Sends peers what waits for them and then the end. Links end when the peers have hung up.
    FinishLinks,
}

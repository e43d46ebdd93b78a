//! The frames between nodes. Each carries a checksum, the sender's identity and its clock.
//!
//! ```text
//! frame     magic u16 | version u8 | kind u8 | cluster u32 | from u32 | to u32 | incarnation u32
//!           hlc u64 | len u32 | crc32c u32, then len bytes of sections          (little endian)
//! section   kind u8 | len u32 | bytes
//! piece     number u64 | offset u32 | total u32 | bytes         (kind PIECE, on stream 1)
//! ```
//!
//! The checksum covers the whole frame except itself. A frame is at most 1 MiB. Any defect is the
//! peer's error: it closes the link, and no part of the frame is used.

mod read;
#[cfg(test)]
mod tests;
mod write;

use phantom_base::bytes::Truncated;
use phantom_base::{ClockAhead, NodeId, SqlState, sqlstate};

pub use read::{Decoder, Frame};
pub use write::FrameBuilder;

/// The first two bytes of every frame.
const MAGIC: u16 = 0xD8F2;
/// The layout drawn above.
const VERSION: u8 = 1;
/// The only kind of frame: sections.
const KIND_SECTIONS: u8 = 1;

/// Bytes before the sections.
pub const HEADER_BYTES: usize = 36;
/// The offset of the checksum in the header.
const CRC_AT: usize = HEADER_BYTES - 4;
/// The largest frame, header included.
pub const FRAME_BYTES_MAX: usize = 1 << 20;
/// Bytes before a section's content.
pub const SECTION_HEADER_BYTES: usize = 5;
/// The largest content of a section.
pub const SECTION_BYTES_MAX: usize = FRAME_BYTES_MAX - HEADER_BYTES - SECTION_HEADER_BYTES;

/// The kind of a section.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Section {
    /// A sequence of `phantom_raft` parcels.
    Raft,
    /// Parcels that request or promise support between the nodes.
    Support,
    /// Parcels about read barriers.
    Barriers,
    /// A request to a group's leader; one per section.
    Requests,
    /// A reply; one per section.
    Replies,
    /// A message of the control plane; one per section.
    Control,
    /// A fragment of a large parcel, split so that it does not delay other messages.
    Piece,
    /// The sender's physical time and sync latency (`replication/clock`).
    Clock,
    /// A request or reply with its number among those of the connection (`link/parts.rs`).
    Part,
    /// The system group's voters, as the sender knows them (`replication/clock/voters.rs`).
    Voters,
}

impl Section {
    /// Whether the section belongs to a layer above Raft and the clock.
    pub fn is_above_raft(self) -> bool {
        matches!(self, Self::Requests | Self::Replies | Self::Control | Self::Part)
    }

    /// The section's code on the wire. 3 is reserved for closed timestamps.
    pub fn code(self) -> u8 {
        match self {
            Self::Raft => 1,
            Self::Support => 2,
            Self::Barriers => 4,
            Self::Requests => 5,
            Self::Replies => 6,
            Self::Control => 7,
            Self::Piece => 8,
            Self::Clock => 9,
            Self::Part => 10,
            Self::Voters => 11,
        }
    }

    fn from_code(code: u8) -> Option<Self> {
        let consensus = [Self::Raft, Self::Support, Self::Barriers, Self::Piece];
        let clock = [Self::Clock, Self::Voters];
        let above_raft = [Self::Requests, Self::Replies, Self::Control, Self::Part];
        consensus.into_iter().chain(clock).chain(above_raft).find(|section| section.code() == code)
    }

    /// Whether adjacent sections of this kind may be merged, as sequences of parcels can.
    pub fn is_mergeable(self) -> bool {
        matches!(self, Self::Raft | Self::Support | Self::Barriers)
    }
}

/// A protocol error that closes a peer's link.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BadFrame {
    /// The magic number is wrong.
    #[error("invalid frame magic {0:#06x}")]
    Magic(u16),
    /// The frame has a layout that this release cannot read.
    #[error("unsupported frame: version {version}, kind {kind}")]
    Version {
        /// Its version.
        version: u8,
        /// Its kind.
        kind: u8,
    },
    /// The frame belongs to another cluster.
    #[error("frame from another cluster, {0:08x}")]
    Cluster(u32),
    /// The frame is not from this link's peer, or not for this node.
    #[error("misaddressed frame from {from} to {to}")]
    Node {
        /// The sender in the frame.
        from: NodeId,
        /// The receiver in the frame.
        to: NodeId,
    },
    /// The frame's incarnation differs from that of the link's handshake.
    #[error("frame from incarnation {got}, expected {expected}")]
    Incarnation {
        /// The value in the frame.
        got: u32,
        /// The value from the handshake.
        expected: u32,
    },
    /// The frame is over the size limit.
    #[error("invalid frame length of {0} bytes")]
    Length(u32),
    /// The checksum does not match.
    #[error("frame checksum mismatch")]
    Checksum,
    /// The peer's clock, or ours, is too far off.
    #[error(transparent)]
    Clock(#[from] ClockAhead),
    /// A section ends outside its frame.
    #[error("malformed section: {0}")]
    Section(#[from] Truncated),
    /// A section that this release does not know.
    #[error("unknown section kind {0}")]
    SectionKind(u8),
    /// A parcel does not decode.
    #[error("malformed message: {0}")]
    Parcel(#[from] phantom_raft::MalformedParcel),
    /// A Raft message failed validation.
    #[error("malformed message: {0}")]
    Contradiction(#[from] phantom_raft::Contradiction),
    /// An entry that this release could never apply.
    #[error("malformed entry in a message: {0}")]
    Entry(#[from] crate::entry::MalformedEntry),
    /// A physical time of the year 2262 or later.
    #[error("invalid physical time of {0} ns")]
    Time(u64),
    /// Pieces that do not fit together.
    #[error("a piece arrived out of order")]
    Piece,
    /// A numbered part is malformed or repeated, or too many have overtaken a missing one.
    #[error("a part arrived out of order")]
    Part,
    /// A frame did not complete in time: its length is wrong, or the link is dead.
    #[error("unterminated frame")]
    Unfinished,
    /// There is no link to that peer, or no such stream.
    #[error("no link to {0}")]
    NoLink(NodeId),
}

impl BadFrame {
    /// The error's SQLSTATE.
    pub fn sqlstate(&self) -> SqlState {
        sqlstate::PROTOCOL_VIOLATION
    }
}

/// The cluster, sender and receiver that all frames in one direction of a link carry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Route {
    /// The cluster, by the number in its frames.
    pub cluster: u32,
    /// The sender.
    pub from: NodeId,
    /// The receiver.
    pub to: NodeId,
    /// How often the sender has started.
    pub incarnation: u32,
}

fn checksum(header: &[u8], sections: &[u8]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c(header), sections)
}

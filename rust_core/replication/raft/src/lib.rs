//! All Raft groups of one node, as one sans-IO state machine.
//!
//! `Machine` takes messages, commands and the time, and returns a `Ready`: records for the node's
//! log, messages to send, ranges to apply, answers and events. The caller performs all I/O. The
//! algorithm is Raft (Ongaro, "Consensus: Bridging Theory and Practice", 2014) with pre-vote (9.6),
//! check-quorum (6.2) and read-index rounds (6.4), with the semantics of etcd's library where the
//! thesis leaves a choice. Leaders read without a round under leases, which rest on promises
//! between nodes (`support`).
//!
//! - No message relies on bytes that are not yet durable. Votes and append answers wait for the
//!   sync of their records, and a replica's own vote and entries count only after it.
//! - Records are returned in the order that they must have in the log: a term before its entries,
//!   and a commit index before the entries that came with it.
//! - A refusal changes no state. A peer's bad message is dropped or refused; only local bugs are
//!   asserts.
//! - A group has one to six voters, and learners. Its member list changes by one replica at a time.
//!
//! This crate knows nothing of files, sockets or the contents of entries other than member lists,
//! and reads no clock.

mod cause;
mod entries;
mod error;
mod group;
mod group_map;
mod machine;
mod members;
mod message;
mod network;
mod out;
mod progress;
mod quorum;
mod support;
mod types;
mod wire;

pub use cause::{ElectionCause, Elections};
pub use entries::{Entries, Entry, Position};
pub use error::{Contradiction, Refused};
pub use group::{GroupStatus, MemberStatus, RoleName};
pub use group_map::GroupMap;
pub use machine::Machine;
pub use members::{ChangeRefused, MEMBERS_KIND, MalformedMembers, Member, Members, Step};
pub use message::{
    Body, FreeSpace, Heartbeat, HeartbeatAnswer, LeadershipTransfer, Line, LineAnswer, Message,
    Parcel,
};
pub use network::Network;
pub use support::{Promise, SupportState};
pub use types::{
    BarrierAnswer, BarrierOutcome, Committed, Done, Event, HardState, Identity, Limits, LogRecord,
    Outcome, Ready, Restored, StepDownCause, Token,
};
pub use wire::{
    MalformedParcel, decode_append_head, decode_parcel, encode_parcel, encode_parcel_parts,
    encoded_len, is_transferring,
};

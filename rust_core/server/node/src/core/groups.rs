//! The control plane's commands for this node's replicas, and the core's response when a replica is
//! created, dropped, emptied or installed.

use minicbor::bytes::ByteSlice;
use phantom_base::cbor::{Malformed, Read, ensure, named};
use phantom_base::{Error, GroupId, LogIndex, NodeId, ReplicaId, Term, sqlstate};
use phantom_groups::frame::Section;
use phantom_groups::link::STREAM_BULK;
use phantom_groups::{Refused, SnapshotReply, SnapshotRequest};
use phantom_leader::answers::{encode_failed, encode_ok};
use phantom_leader::catalog::Placement;
use phantom_raft::{Position, Step};
use serde::Deserialize;

use super::{NodeCore, integrity, to_client_error};
use crate::control::MemberList;

/// A request for a snapshot: the replica, its term, its commit index, and the term of that entry.
type Request = (ReplicaId, Term, LogIndex, Term);

/// See the methods of `Node` in `phantomdb/core/node.py`.
#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum Command<'a> {
    ChangeMembers {
        group: u32,
        expected_index: LogIndex,
        step: &'a str,
        node: NodeId,
    },
    AddReplica {
        group: u32,
        members: MemberList,
    },
    DropReplica {
        group: u32,
        members: MemberList,
    },
    PrepareInstall {
        group: u32,
    },
    OpenSnapshot {
        group: u32,
        request: Request,
    },
    ReadSnapshot {
        name: u64,
    },
    CloseSnapshot {
        name: u64,
    },
    InstallChunk {
        group: u32,
        chunk: &'a [u8],
    },
    #[serde(borrow)]
    Integrity(integrity::Command<'a>),
}

/// The result of a command, or `None` if a worker will give it.
type Outcome = phantom_groups::Result<Result<Option<Vec<u8>>, Refused>>;

impl NodeCore {
    /// Runs a command for a replica; the result arrives in `Effects::rows`.
    pub fn command_replica(&mut self, token: u64, command: &[u8]) {
        let command = match named::decode(command) {
            Ok(Command::Integrity(command)) => return integrity::run(self, token, command),
            command => command,
        };

        // The command may change members, or queue a step-down for peers before the next turn reports it.
        if self.threads.len() > 0 && !phantom_base::mutant!("gate_open_over_a_change_of_members") {
            self.leaders.close_read_gates();
            self.threads.outdate_view();
        }
        let outcome = match command.and_then(|command| self.execute(token, command)) {
            Ok(Ok(outcome)) => outcome.map_err(|refused| refusal(&refused)),
            // After a fatal error the next poll fails too, and ends the node.
            Ok(Err(error)) => Err(to_client_error(&error)),
            Err(error) => Err(Error::new(sqlstate::INVALID_PARAMETER_VALUE, error.to_string())),
        };
        self.follow_replicas();
        let result = outcome.unwrap_or_else(|error| Some(encode_failed(&error)));
        self.pending.rows.extend(result.map(|result| (token, result)));
    }

    /// Fails if an argument is invalid.
    fn execute(&mut self, token: u64, command: Command<'_>) -> Read<Outcome> {
        let answered = |result: Result<bool, Refused>| result.map(|flag| Some(encode_ok(flag)));
        let later = |result: Result<(), Refused>| result.map(|()| None);
        Ok(match command {
            Command::ChangeMembers { group, expected_index, step, node } => {
                let group = self.group_numbered(group)?;
                let changed =
                    self.replication.change_members(group, expected_index, step_named(step)?, node);
                Ok(changed.map(|index| Some(encode_ok(index))))
            }
            Command::AddReplica { group, members } => {
                let group = self.group_numbered(group)?;
                self.replication.add_replica(group, members.into_members()).map(answered)
            }
            Command::DropReplica { group, members } => {
                let group = self.group_numbered(group)?;
                self.replication.drop_replica(group, &members.into_members()).map(answered)
            }
            Command::PrepareInstall { group } => {
                let group = self.group_numbered(group)?;
                self.replication.prepare_install(group, token).map(later)
            }
            Command::OpenSnapshot { group, request } => {
                let (group, request) = (self.group_numbered(group)?, checked_request(request)?);
                let horizon = self.leaders.horizon();
                let history = horizon.read_history(group, horizon.history_floor(group), true);
                let history = history.map(|(reading, _)| reading);
                Ok(later(self.replication.open_snapshot(group, (request, history), token)))
            }
            Command::ReadSnapshot { name } => {
                self.replication.read_snapshot(name, token);
                Ok(Ok(None))
            }
            Command::CloseSnapshot { name } => {
                self.replication.close_snapshot(name);
                Ok(answered(Ok(true)))
            }
            Command::InstallChunk { group, chunk } => {
                let group = self.group_numbered(group)?;
                Ok(later(self.replication.install_chunk(group, chunk, token)))
            }
            Command::Integrity(_) => {
                unreachable!("`command_replica` runs it without closing the read gates")
            }
        })
    }

    /// Founds this node's replica of a shard group whose voters are the cluster's founders. Returns
    /// false if it cannot, or has done so before.
    pub fn add_group(&mut self, group: GroupId) -> bool {
        let set = group.0.checked_sub(1).and_then(|set| u32::try_from(set).ok());
        // If the log rejects the record, the next poll fails and ends the node.
        let is_added = set.is_some_and(|set| self.catalog.group_of(set).is_ok())
            && self.replication.add_shard_group(group) == Ok(Ok(true));
        self.follow_replicas();
        is_added
    }

    /// Sends a large message of the control plane, behind no Raft message; lost if the peer is away.
    pub fn send_bulk(&mut self, peer: NodeId, message: Vec<u8>) {
        // The receiver gives up on a snapshot whose chunks stop coming.
        let _ = self.replication.send(peer, STREAM_BULK, Section::Control, message);
    }

    /// Passes on the results of snapshot commands.
    pub(super) fn on_snapshot_replies(
        &mut self,
        replies: Vec<(u64, phantom_groups::Result<SnapshotReply>)>,
    ) {
        for (token, reply) in replies {
            let failed = |error| encode_failed(&to_client_error(&error));
            self.pending
                .rows
                .push((token, reply.map_or_else(failed, |reply| encode_reply(&reply))));
        }
    }

    /// Opens or closes replaced replicas for reads and collection. Reads begin only on this thread,
    /// so none begins in a replica after its purge has.
    pub(super) fn follow_replicas(&mut self) {
        let replaced = self.replication.take_replaced();
        if replaced.is_empty() {
            return;
        }
        for group in &replaced {
            self.leaders.horizon().set_floor(*group, self.replication.floor(*group));
            self.current.remove(group);
        }
        self.catalog.place(placement(&self.replication));
        self.forget_garbage(&replaced);
        self.status.note_replaced(&replaced);
    }
}

/// The sets of the readable replicas.
pub(super) fn placement(replication: &phantom_groups::Replication) -> Placement {
    let founders: Vec<_> =
        replication.formation().members.iter().map(|member| member.node).collect();
    Placement::of(replication.groups().filter(|group| replication.is_readable(*group)), &founders)
}

/// Every refusal has one SQLSTATE, since the caller treats them alike: it looks again later.
pub(super) fn refusal(refused: &Refused) -> Error {
    Error::new(sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE, refused.to_string())
}

fn encode_reply(reply: &SnapshotReply) -> Vec<u8> {
    match reply {
        SnapshotReply::Prepared(SnapshotRequest { replica, term, committed }) => {
            encode_ok((replica, term, committed.index, committed.term))
        }
        SnapshotReply::Opened(name) => encode_ok(name),
        SnapshotReply::Chunk(bytes, is_last) => encode_ok((<&ByteSlice>::from(&**bytes), is_last)),
        SnapshotReply::Written(is_installed) => encode_ok(is_installed),
    }
}

fn step_named(name: &str) -> Read<Step> {
    Ok(match name {
        "add_learner" => Step::AddLearner,
        "promote" => Step::Promote,
        "demote" => Step::Demote,
        "reject" => Step::Reject,
        "remove" => Step::Remove,
        other => return Err(Malformed::message(format!("unknown step {other}"))),
    })
}

fn checked_request((replica, term, index, index_term): Request) -> Read<SnapshotRequest> {
    // As in Raft's messages: a peer's term must be safe to increment.
    const TERM_MAX: Term = Term(1 << 62);
    ensure(term <= TERM_MAX, "the term of a snapshot request is out of range")?;
    Ok(SnapshotRequest { replica, term, committed: Position { index, term: index_term } })
}

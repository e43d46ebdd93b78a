//! The control plane's commands for this node's replicas, and the core's response when a replica is
//! created, dropped, emptied or installed.
//!
//! ```text
//! command   [name, ..]                                           result
//!   change_members, group, expected index, step, node            the new index
//!   add_replica | drop_replica, group, members                   whether anything changed
//!   prepare_install, group                                       request
//!   open_snapshot, group, request                                the snapshot's name
//!   read_snapshot, name                                          [chunk, is last]
//!   close_snapshot, name                                         true
//!   install_chunk, group, chunk                                  whether the snapshot is installed
//!   integrity, ..                                                see `integrity`
//! members   [index, additions, [voter's replica id..], [learner's replica id..]]
//! request   [replica id, term, commit index, its term]
//! ```

use minicbor::Decoder;
use minicbor::decode::Error as DecodeError;
use phantom_base::{Error, GroupId, LogIndex, NodeId, ReplicaId, Term, sqlstate};
use phantom_groups::frame::Section;
use phantom_groups::link::STREAM_BULK;
use phantom_groups::{Refused, SnapshotReply, SnapshotRequest};
use phantom_leader::answers::{encode_bool, encode_failed, encode_ok};
use phantom_leader::catalog::Placement;
use phantom_leader::cbor::Read;
use phantom_raft::{Member, Members, Position, Step};

use super::{NodeCore, answer};

enum Command<'a> {
    ChangeMembers(GroupId, LogIndex, Step, NodeId),
    AddReplica(GroupId, Members),
    DropReplica(GroupId, Members),
    PrepareInstall(GroupId),
    OpenSnapshot(GroupId, SnapshotRequest),
    ReadSnapshot(u64),
    CloseSnapshot(u64),
    InstallChunk(GroupId, &'a [u8]),
}

impl NodeCore {
    /// Runs a command for a replica; the result arrives in `Effects::rows`.
    pub fn command_replica(&mut self, token: u64, command: &[u8]) {
        let mut input = Decoder::new(command);
        if matches!(input.array().and_then(|_| input.str()), Ok("integrity")) {
            return super::integrity::command(self, token, &mut input);
        }

        // The command may change members, or queue a step-down for peers before the next turn reports it.
        if self.threads.len() > 0 && !phantom_base::mutant!("gate_open_over_a_change_of_members") {
            self.leaders.close_read_gates();
            self.threads.outdate_view();
        }
        let outcome = match self.decode(&mut Decoder::new(command)) {
            // After a fatal error the next poll fails too, and ends the node.
            Ok(command) => match self.execute(token, command) {
                Ok(outcome) => outcome.map_err(|refused| refusal(&refused)),
                Err(error) => Err(answer(&error)),
            },
            Err(error) => Err(Error::new(sqlstate::INVALID_PARAMETER_VALUE, error.to_string())),
        };
        self.follow_replicas();
        let result = outcome.unwrap_or_else(|error| Some(encode_failed(&error)));
        self.pending.rows.extend(result.map(|result| (token, result)));
    }

    /// Returns the result, or `None` if a worker will give it.
    fn execute(
        &mut self,
        token: u64,
        command: Command<'_>,
    ) -> phantom_groups::Result<Result<Option<Vec<u8>>, Refused>> {
        let replication = &mut self.replication;
        let (answered, later) = (|it| Some(encode_bool(it)), |()| None);
        Ok(match command {
            Command::ChangeMembers(group, expected, step, node) => {
                let changed = replication.change_members(group, expected, step, node);
                changed.map(|index| Some(encode_ok(|out| out.u64(index.0).map(drop))))
            }
            Command::AddReplica(group, list) => replication.add_replica(group, list)?.map(answered),
            Command::DropReplica(group, list) => {
                replication.drop_replica(group, &list)?.map(answered)
            }
            Command::PrepareInstall(group) => replication.prepare_install(group, token)?.map(later),
            Command::OpenSnapshot(group, request) => {
                let horizon = self.leaders.horizon();
                let history = horizon.read_history(group, horizon.history_floor(group), true);
                let history = history.map(|(reading, _)| reading);
                replication.open_snapshot(group, (request, history), token).map(later)
            }
            Command::ReadSnapshot(name) => {
                replication.read_snapshot(name, token);
                Ok(None)
            }
            Command::CloseSnapshot(name) => {
                replication.close_snapshot(name);
                Ok(answered(true))
            }
            Command::InstallChunk(group, chunk) => {
                replication.install_chunk(group, chunk, token).map(later)
            }
        })
    }

    fn decode<'a>(&self, input: &mut Decoder<'a>) -> Read<Command<'a>> {
        input.array()?;
        let (name, number) = (input.str()?, input.u64()?);
        let group = || {
            let set = number.checked_sub(1).and_then(|set| u32::try_from(set).ok());
            let group = set.and_then(|set| self.catalog.group_of(set).ok());
            group.ok_or_else(|| DecodeError::message(format!("invalid group number {number}")))
        };
        Ok(match name {
            "change_members" => {
                let (expected, step) = (LogIndex(input.u64()?), read_step(input)?);
                Command::ChangeMembers(group()?, expected, step, NodeId(input.u32()?))
            }
            "add_replica" => Command::AddReplica(group()?, read_members(input)?),
            "drop_replica" => Command::DropReplica(group()?, read_members(input)?),
            "prepare_install" => Command::PrepareInstall(group()?),
            "open_snapshot" => Command::OpenSnapshot(group()?, read_request(input)?),
            "read_snapshot" => Command::ReadSnapshot(number),
            "close_snapshot" => Command::CloseSnapshot(number),
            "install_chunk" => Command::InstallChunk(group()?, input.bytes()?),
            _ => return Err(DecodeError::message(format!("unknown command {name}"))),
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
            let failed = |error| encode_failed(&answer(&error));
            self.pending.rows.push((token, reply.map_or_else(failed, |it| encode_reply(&it))));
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
    let founders: Vec<_> = replication.formation().members.iter().map(|it| it.node).collect();
    Placement::of(replication.groups().filter(|group| replication.is_readable(*group)), &founders)
}

/// Every refusal has one SQLSTATE, since the caller treats them alike: it looks again later.
pub(super) fn refusal(refused: &Refused) -> Error {
    Error::new(sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE, refused.to_string())
}

fn encode_reply(reply: &SnapshotReply) -> Vec<u8> {
    encode_ok(|out| {
        match reply {
            SnapshotReply::Prepared(SnapshotRequest { replica, term, committed }) => {
                out.encode((replica.0, term.0, committed.index.0, committed.term.0))?
            }
            SnapshotReply::Opened(name) => out.u64(*name)?,
            SnapshotReply::Chunk(bytes, is_last) => out.array(2)?.bytes(bytes)?.bool(*is_last)?,
            SnapshotReply::Written(is_installed) => out.bool(*is_installed)?,
        };
        Ok(())
    })
}

fn read_step(input: &mut Decoder<'_>) -> Read<Step> {
    Ok(match input.str()? {
        "add_learner" => Step::AddLearner,
        "promote" => Step::Promote,
        "demote" => Step::Demote,
        "reject" => Step::Reject,
        "remove" => Step::Remove,
        other => return Err(DecodeError::message(format!("unknown step {other}"))),
    })
}

fn read_members(input: &mut Decoder<'_>) -> Read<Members> {
    let (index, additions, voters, learners): (u64, u32, Vec<u32>, Vec<u32>) = input.decode()?;
    let of = |mut replicas: Vec<u32>| {
        replicas.sort_unstable();
        replicas.into_iter().map(|replica| Member::of(ReplicaId(replica))).collect()
    };
    Ok(Members { index: LogIndex(index), additions, voters: of(voters), learners: of(learners) })
}

fn read_request(input: &mut Decoder<'_>) -> Read<SnapshotRequest> {
    // As in Raft's messages: a peer's term must be safe to increment.
    const TERM_MAX: u64 = 1 << 62;
    let (replica, term, index, its_term): (u32, u64, u64, u64) = input.decode()?;
    if term > TERM_MAX {
        return Err(DecodeError::message(format!("term {term} is out of range")));
    }
    let committed = Position { index: LogIndex(index), term: Term(its_term) };
    Ok(SnapshotRequest { replica: ReplicaId(replica), term: Term(term), committed })
}

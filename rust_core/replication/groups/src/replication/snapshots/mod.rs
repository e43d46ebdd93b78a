//! Snapshots, which bring a new or long absent replica up to date.
//!
//! The control plane drives both ends and carries the chunks unread:
//!
//! 1. `prepare_install` at the receiver logs that an installation runs, and purges the group's rows
//!    and records. Otherwise rows would return whose tombstones the sender has collected.
//! 2. `open_snapshot` at any readable replica pins its state, and `read_snapshot` gives the chunks.
//! 3. `install_chunk` writes each. After the last it flushes, releases the log up to the snapshot's
//!    index, and only then logs the end of the installation.
//!
//! After a crash or any failure the receiver starts again at step 1. Each of these commands is
//! answered in `Effects::snapshots`, unless it is refused at once.

mod chunk;
mod source;
pub(super) mod worker;

use std::sync::Arc;

use phantom_base::{GroupId, LogIndex, Map, Nanos, NodeId, ReplicaId, Term, mark};
use phantom_log::{Record, Stream};
use phantom_mvcc::ReadGuard;
use phantom_raft::{Machine, Member, Position, Token};

use super::Replication;
use super::error::{Error, Refused, Result};
use super::groups::Answer;
use super::workers::apply::Mark;
use chunk::{Chunk, Header};
use worker::{Report, Task, Worker};

/// A snapshot that has not been read or used for catching up for this long is dropped.
const IDLE_NS: Nanos = 30_000_000_000;

/// A replica's request for a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SnapshotRequest {
    /// The replica.
    pub replica: ReplicaId,
    /// Its term.
    pub term: Term,
    /// The last entry that it knows to be committed.
    pub committed: Position,
}

/// The result of a snapshot command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SnapshotReply {
    /// The replica is empty, and ready for a snapshot that satisfies this request.
    Prepared(SnapshotRequest),
    /// The name of the snapshot that was opened.
    Opened(u64),
    /// A chunk, and whether it is the last.
    Chunk(Vec<u8>, bool),
    /// A chunk was written; true if that has completed the installation.
    Written(bool),
}

/// How far a snapshot has been sent or installed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// The bytes so far.
    pub done_bytes: u64,
    /// An estimate of all bytes, never below `done_bytes`.
    pub total_bytes: u64,
}

impl Progress {
    fn add(&mut self, bytes: usize) {
        self.done_bytes += bytes as u64;
        self.total_bytes = self.total_bytes.max(self.done_bytes);
    }
}

enum Stage {
    /// The purge runs. The command that waits for it has this token; a dropped replica has none.
    Clearing(Option<Token>),
    /// The replica is empty, and takes a snapshot that covers at least this index.
    Empty(LogIndex),
    /// The next chunk must have this snapshot's name and this number.
    Receiving { name: u64, number: u32, header: Box<Header> },
    /// The last chunk is being flushed, or a chunk has failed.
    Closed,
}

struct Incoming {
    attempt: u64,
    stage: Stage,
    progress: Progress,
    /// The tokens of the chunks that the worker has not reported yet.
    writing: Vec<Token>,
}

struct Outgoing {
    gid: GroupId,
    receiver: Member,
    progress: Progress,
    /// When the snapshot was last read or used for catching up; 0 once its receiver has caught up.
    used_at: Nanos,
    /// Whether the last chunk has been read.
    is_sent: bool,
}

/// The snapshots that this node sends and installs, and the purges of its dropped replicas.
pub(super) struct Snapshots {
    pub worker: Arc<Worker>,
    incoming: Map<GroupId, Incoming>,
    outgoing: Map<u64, Outgoing>,
    /// The last number given to an attempt or a snapshot since the start.
    count: u32,
}

impl Snapshots {
    pub fn new(worker: Arc<Worker>) -> Self {
        Self { worker, incoming: Map::new(), outgoing: Map::new(), count: 0 }
    }

    pub fn is_clearing(&self, gid: GroupId) -> bool {
        self.incoming.get(&gid).is_some_and(|incoming| matches!(incoming.stage, Stage::Clearing(_)))
    }

    /// Whether the engine may hold rows of a snapshot that is arriving.
    pub fn is_receiving(&self, gid: GroupId) -> bool {
        let stage = self.incoming.get(&gid).map(|incoming| &incoming.stage);
        matches!(stage, Some(Stage::Receiving { .. } | Stage::Closed))
    }

    /// The progress of the group's installation here, and of the snapshots sent to other nodes.
    pub fn progress(&self, gid: GroupId) -> (Progress, Vec<(NodeId, Progress)>) {
        let installed = self.incoming.get(&gid).map_or_default(|incoming| incoming.progress);
        let sent = self.outgoing.values().filter(|outgoing| outgoing.gid == gid);
        (installed, sent.map(|outgoing| (outgoing.receiver.node, outgoing.progress)).collect())
    }

    /// Closes the outgoing snapshots that `is_over` selects.
    fn close(&mut self, is_over: impl Fn(u64, &Outgoing) -> bool) {
        self.outgoing.retain(|&name, outgoing| {
            let is_over = is_over(name, outgoing);
            if is_over {
                self.worker.submit(Task::Close { name });
            }
            !is_over
        });
    }
}

impl Replication {
    /// Empties a replica that is too far behind, or whose installation has not ended.
    ///
    /// # Errors
    /// The outer error is fatal; the inner one is a refusal.
    pub fn prepare_install(&mut self, gid: GroupId, token: Token) -> Answer<()> {
        let begun = self.begin_install(gid, Machine::begin_install)?;
        Ok(begun.map(|()| self.clear(gid, Some(token))))
    }

    /// Logs an installation if `start` allows it, unless one is running.
    pub(super) fn begin_install(
        &mut self,
        gid: GroupId,
        start: fn(&mut Machine, Nanos, GroupId) -> std::result::Result<(), phantom_raft::Refused>,
    ) -> Answer<()> {
        let now = self.clock.monotonic_ns();
        if !self.is_installing(gid) {
            let begun =
                self.refuse_while_starting().and_then(|()| Ok(start(&mut self.machine, now, gid)?));
            if begun.is_err() {
                return Ok(begun);
            }
            // The record of the installation must be in the log before anything is purged.
            self.set_readable(gid, None);
            self.take_ready(now)?;
        }
        Ok(Ok(()))
    }

    fn is_installing(&self, gid: GroupId) -> bool {
        self.has_group(gid) && !self.is_readable(gid)
    }

    /// Whether a snapshot of the system group or of the catalog is being installed.
    pub fn is_installing_catalog(&self) -> bool {
        self.is_installing(GroupId::SYSTEM) || self.is_installing(GroupId::ROWS)
    }

    /// Keeps this node from leading while it lacks the catalog.
    pub(super) fn sideline(&mut self) {
        let is_sidelined = self.is_installing_catalog();
        self.machine.set_sidelined(is_sidelined);
        if is_sidelined {
            let now = self.clock.monotonic_ns();
            for gid in self.groups().collect::<Vec<_>>() {
                // Refused in groups that this node does not lead.
                let _ = self.machine.step_down(now, gid);
            }
        }
    }

    /// Queues the purge of a replica: for the command with `token`, or else because it is dropped.
    pub(super) fn clear(&mut self, gid: GroupId, token: Option<Token>) {
        self.set_readable(gid, None);
        let snapshots = &mut self.snapshots;
        snapshots.close(|_, outgoing| outgoing.gid == gid);
        snapshots.count += 1;
        let (attempt, stage) = (u64::from(snapshots.count), Stage::Clearing(token));
        let fresh = Incoming { attempt, stage, progress: Progress::default(), writing: Vec::new() };
        snapshots.worker.submit(Task::Clear { gid, attempt, is_dropped: token.is_none() });
        if let Some(mut before) = snapshots.incoming.insert(gid, fresh) {
            if let Stage::Clearing(token) = before.stage {
                before.writing.extend(token);
            }
            let abandoned = |token| (token, Err(Error::BadSnapshot("was abandoned")));
            self.pending.snapshots.extend(before.writing.into_iter().map(abandoned));
        }
    }

    /// Opens a snapshot for another replica. It is refused until this replica has applied all that
    /// the receiver has committed; the caller then asks again.
    ///
    /// With `history`, the receiver may be read from that read's timestamp on. Otherwise only its
    /// newest versions may.
    pub fn open_snapshot(
        &mut self,
        gid: GroupId,
        (request, history): (SnapshotRequest, Option<ReadGuard>),
        token: Token,
    ) -> std::result::Result<(), Refused> {
        self.refuse_while_starting()?;
        let now = self.clock.monotonic_ns();
        self.machine.offer_snapshot(now, gid, request.term, request.committed)?;

        // Pin the applied state, and describe its position in the log.
        let (at, index) = self.engine.snapshot_at_position(gid.0);
        let last_term = self.log.term_at(Stream(gid.0), index);
        let header = Box::new(Header {
            gid,
            receiver: request.replica,
            term: self.term(gid),
            last_term: Term(last_term.expect("only flushed entries are released")),
            mark: Mark { index: LogIndex(index), ..Mark::default() },
            floor: self.hlc(),
            total_bytes: 0,
            members: self.committed_members(gid).expect("the offered group is local").clone(),
        });

        // A new snapshot replaces an earlier one of this group for the same node.
        let receiver = Member::of(request.replica);
        let snapshots = &mut self.snapshots;
        snapshots
            .close(|_, outgoing| outgoing.gid == gid && outgoing.receiver.node == receiver.node);

        // The incarnation keeps names distinct across restarts.
        snapshots.count += 1;
        let unique = [self.formation.node.0, self.incarnation, snapshots.count]
            .map(u32::to_le_bytes)
            .concat();
        let name = xxhash_rust::xxh3::xxh3_64(&unique);
        let outgoing =
            Outgoing { gid, receiver, progress: Progress::default(), used_at: now, is_sent: false };
        snapshots.outgoing.insert(name, outgoing);
        snapshots.worker.submit(Task::Open { name, token, at, header, history });
        Ok(())
    }

    /// Reads the next chunk of a snapshot.
    pub fn read_snapshot(&mut self, name: u64, token: Token) {
        self.snapshots.worker.submit(Task::Read { name, token });
    }

    /// Abandons a snapshot whose receiver has given up.
    pub fn close_snapshot(&mut self, name: u64) {
        self.snapshots.close(|open, _| open == name);
    }

    /// Writes the next chunk into a replica that was prepared. A refused chunk changes nothing.
    pub fn install_chunk(
        &mut self,
        gid: GroupId,
        bytes: &[u8],
        token: Token,
    ) -> std::result::Result<(), Refused> {
        let (disk, replica) = (self.disk(), self.machine.replica(gid));
        let chunk = Chunk::decode(bytes).ok_or(Refused::BadChunk("is damaged"))?;
        let unexpected = Refused::BadChunk("is not the one that the replica expects");
        let incoming = self.snapshots.incoming.get_mut(&gid).ok_or(unexpected)?;
        // The system group is small, and may use the reserve.
        let fits =
            |bytes: u64| gid == GroupId::SYSTEM || disk.free.saturating_sub(disk.reserve) >= bytes;

        // The first chunk is the header. The others must follow in order, and go to the worker.
        match &mut incoming.stage {
            Stage::Empty(covers) if chunk.number == 0 && !chunk.is_last => {
                let is_meant = |header: &Header| {
                    header.gid == gid
                        && Some(header.receiver) == replica
                        && header.mark.index >= *covers
                };
                let header = Header::decode(chunk.payload).filter(is_meant).ok_or(unexpected)?;
                if !fits(header.total_bytes) {
                    return Err(Refused::NoSpaceForSnapshot { bytes: header.total_bytes });
                }
                incoming.progress.total_bytes = header.total_bytes;
                let (name, header) = (chunk.name, Box::new(header));
                incoming.stage = Stage::Receiving { name, number: 1, header };
                self.pending.snapshots.push((token, Ok(SnapshotReply::Written(false))));
            }
            Stage::Receiving { name, number, header }
                if (*name, *number) == (chunk.name, chunk.number) =>
            {
                if !fits(chunk.payload.len() as u64) {
                    return Err(Refused::NoSpaceForSnapshot { bytes: header.total_bytes });
                }
                *number += 1;
                let (attempt, last) = (incoming.attempt, chunk.is_last.then(|| header.clone()));
                if chunk.is_last {
                    incoming.stage = Stage::Closed;
                }
                incoming.progress.add(chunk.payload.len());
                incoming.writing.push(token);
                let payload = chunk.payload.to_vec();
                self.snapshots.worker.submit(Task::Write { gid, attempt, token, payload, last });
            }
            _ => return Err(unexpected),
        }
        Ok(())
    }

    pub(super) fn on_snapshot_report(&mut self, now: Nanos, report: Report) -> Result<()> {
        let (token, reply) = match report {
            Report::Cleared { gid, attempt } => return self.on_cleared(gid, attempt),
            Report::Written { gid, attempt, token, outcome } => {
                // Ignore the report of an abandoned attempt.
                let incoming = self.snapshots.incoming.get_mut(&gid);
                let Some(incoming) = incoming.filter(|incoming| incoming.attempt == attempt) else {
                    return Ok(());
                };
                incoming.writing.retain(|pending| *pending != token);
                let reply = match outcome {
                    Ok(None) => Ok(false),
                    Ok(Some(header)) => self.finish_install(now, &header).map(|()| true),
                    Err(error) => {
                        incoming.stage = Stage::Closed;
                        Err(error)
                    }
                };
                (token, reply.map(SnapshotReply::Written))
            }
            Report::Opened { name, token, outcome } => {
                if let (Some(outgoing), Ok(bytes)) =
                    (self.snapshots.outgoing.get_mut(&name), &outcome)
                {
                    outgoing.progress.total_bytes = *bytes;
                }
                (token, outcome.map(|_| SnapshotReply::Opened(name)))
            }
            Report::Read { name, token, outcome } => {
                if let (Some(outgoing), Ok((bytes, is_last))) =
                    (self.snapshots.outgoing.get_mut(&name), &outcome)
                {
                    outgoing.progress.add(bytes.len());
                    outgoing.is_sent = *is_last;
                    outgoing.used_at = now;
                }
                (token, outcome.map(|(bytes, is_last)| SnapshotReply::Chunk(bytes, is_last)))
            }
        };

        self.pending.snapshots.push((token, reply));
        Ok(())
    }

    fn on_cleared(&mut self, gid: GroupId, attempt: u64) -> Result<()> {
        let incoming =
            self.snapshots.incoming.get_mut(&gid).filter(|incoming| incoming.attempt == attempt);
        let Some(incoming) = incoming else { return Ok(()) };
        if let (Stage::Clearing(Some(token)), Some(status)) =
            (&incoming.stage, self.machine.status(gid))
        {
            let request = SnapshotRequest {
                replica: status.replica,
                term: status.term,
                committed: status.committed,
            };
            self.pending.snapshots.push((*token, Ok(SnapshotReply::Prepared(request))));
            incoming.stage = Stage::Empty(status.commit);
        } else {
            mark!("dropped_replica_purged");
            self.snapshots.incoming.remove(&gid);
            self.log.push(&[Record::Drop { stream: Stream(gid.0) }])?;
            self.reclaim_at = Some(self.log.end());
        }
        Ok(())
    }

    fn finish_install(&mut self, now: Nanos, header: &Header) -> Result<()> {
        let Header { gid, term, mark, floor, members, .. } = header;
        let finished = self.machine.finish_install(now, *gid, (*term, header.last()), members);
        finished.map_err(|_| Error::BadSnapshot("contradicts the log of its receiver"))?;
        mark!("snapshot_installed");
        self.snapshots.incoming.remove(gid);
        self.applier.add(*gid, *mark);
        self.set_readable(*gid, Some((*mark, *floor)));
        Ok(())
    }

    /// Whether a snapshot is being sent, or its receiver still reads the entries after it. Forgets
    /// the snapshots of which neither is true.
    pub(super) fn has_running_snapshot(&mut self, now: Nanos) -> bool {
        // A replica under repair has kept its log, so it seems to have caught up from the start.
        for outgoing in self.snapshots.outgoing.values_mut().filter(|outgoing| outgoing.is_sent) {
            let mut members =
                self.machine.status(outgoing.gid).into_iter().flat_map(|status| status.members);
            match members.find(|member| member.replica == outgoing.receiver.replica) {
                Some(member) if member.is_caught_up => outgoing.used_at = 0,
                Some(member) if member.replicating && member.is_heard => outgoing.used_at = now,
                _ => {}
            }
        }
        self.snapshots
            .close(|_, outgoing| outgoing.used_at == 0 || now > outgoing.used_at + IDLE_NS);
        !self.snapshots.outgoing.is_empty()
    }
}

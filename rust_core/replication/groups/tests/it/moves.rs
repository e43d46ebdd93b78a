//! Five nodes, of which two join later, while replicas are added, moved and removed at random, and
//! under the faults of `chaos`. Logs are short, so most replicas need snapshots, and senders and
//! receivers crash in the middle of them.
//!
//! ```text
//! PHANTOM_SEED=7 cargo test -p phantom_groups --test it moves -- --ignored
//! ```

use std::sync::Arc;

use phantom_base::{GroupId, Map, Nanos, NodeId, Random, Term, marks};
use phantom_groups::entry::NewEntry;
use phantom_groups::pieces::{Piece, reference};
use phantom_groups::{Replication, SnapshotReply, Status, records_span};
use phantom_lsm::{Direction, Keyspace, Span, Visibility};
use phantom_raft::{Members, RoleName, Step};
use phantom_sim::trouble::{self, Trouble};
use phantom_sim::{MS, Simulation, seeds};
use phantom_vfs::Crash;

use crate::cluster::World;
use crate::world::key_of;

const NODES: usize = 5;
const SHARD: GroupId = GroupId(3);
pub const GROUPS: [GroupId; 3] = [GroupId::SYSTEM, GroupId::ROWS, SHARD];
/// A transfer is abandoned after this long without a reply.
const PATIENCE: Nanos = 3_000 * MS;
/// How many rows each group has at most.
const ROWS: u64 = 40;
/// The row that is written in pieces has this many, of one byte each.
const PIECES: u64 = 20;

/// The command that a transfer waits for.
#[derive(Clone, Copy)]
struct Transfer {
    token: u64,
    since: Nanos,
    sender: usize,
    name: u64,
}

pub struct Run {
    pub world: World,
    /// The newest committed list of each group that any node has known.
    lists: Map<GroupId, Members>,
    /// By receiver and group.
    transfers: Map<(usize, GroupId), Transfer>,
    /// How many steps of `write_in_pieces` each term has taken.
    piece_steps: Map<(GroupId, Term), u64>,
    pub is_calm: bool,
    pub changes_members: bool,
    /// Snapshots installed, crashes inside snapshots, and replicas dropped.
    counts: [u64; 3],
}

fn rows_span(gid: GroupId) -> ([u8; 4], [u8; 4]) {
    ((gid.0 as u32 - 1).to_be_bytes(), (gid.0 as u32).to_be_bytes())
}

fn key_in_pieces(gid: GroupId) -> Vec<u8> {
    [&rows_span(gid).0[..], &ROWS.to_be_bytes()].concat()
}

impl Run {
    pub fn new(seed: u64, founders: u32) -> Self {
        let founding = Members::founding(&(1..=founders).map(NodeId).collect::<Vec<_>>(), &[]);
        Self {
            world: World::with_joiners(seed, founders, NODES as u32),
            lists: GROUPS.into_iter().map(|gid| (gid, founding.clone())).collect(),
            transfers: Map::new(),
            piece_steps: Map::new(),
            is_calm: false,
            changes_members: true,
            counts: [0; 3],
        }
    }

    pub fn start(&mut self) {
        (0..NODES).for_each(|n| self.world.start(n));
        self.world.dial();
    }

    pub fn replication(&mut self, n: usize) -> Option<&mut Replication> {
        Some(&mut self.world.nodes[n].up.as_mut()?.replication)
    }

    pub fn status(&mut self, n: usize, gid: GroupId) -> Option<Status> {
        self.replication(n)?.status(gid)
    }

    pub fn leader(&mut self, gid: GroupId) -> Option<(usize, Status)> {
        let all = (0..NODES).filter_map(|n| Some((n, self.status(n, gid)?)));
        all.filter(|(_, status)| status.group.role == RoleName::Leader)
            .max_by_key(|(_, status)| status.group.term)
    }

    /// Writes a lasting record, and puts or deletes one row and one other record.
    pub fn write(&mut self, gid: GroupId) {
        let Some((n, _)) = self.leader(gid) else { return };
        let (row, deletes) = (self.world.random.below(ROWS), self.world.random.one_in(3));
        self.world.propose_entry(n, gid, |token, timestamp| {
            let mut txn = [0; 16];
            txn[..8].copy_from_slice(&token.to_le_bytes());
            let key = [&rows_span(gid).0[..], &row.to_be_bytes()].concat();
            // Some rows are larger than a chunk.
            let value = vec![token as u8; if token.is_multiple_of(16) { 9_000 } else { 500 }];
            NewEntry::batch(txn, &[], |ops| {
                ops.put(Keyspace::PREPARED, &key_of(gid, token), b"");
                if deletes {
                    ops.delete_at(Keyspace::DATA, &key, timestamp.0);
                    ops.delete(Keyspace::TRANSACTIONS, &key_of(gid, row));
                } else {
                    ops.put_at(Keyspace::DATA, &key, timestamp.0, &value);
                    ops.put(Keyspace::TRANSACTIONS, &key_of(gid, row), &token.to_le_bytes());
                }
            })
        });
    }

    /// Logs the next piece of a row, or after the last the entry that refers to it.
    fn write_in_pieces(&mut self, gid: GroupId) {
        let Some((n, status)) = self.leader(gid) else { return };
        let step = self.piece_steps.entry((gid, status.group.term)).or_default();
        let (id, offset) = (*step / (PIECES + 1), *step % (PIECES + 1));
        let token = self.world.propose_entry(n, gid, |token, timestamp| {
            if offset < PIECES {
                return NewEntry::piece(&Piece {
                    id,
                    offset: offset as u32,
                    value_bytes: PIECES as u32,
                    bytes: &[offset as u8],
                });
            }
            let mut entry = NewEntry::batch(u128::from(token).to_le_bytes(), &[], |ops| {
                ops.put(Keyspace::PREPARED, &key_of(gid, token), b"");
                ops.put_at(Keyspace::DATA, &key_in_pieces(gid), timestamp.0, &reference(id));
            });
            entry.set_has_references();
            entry
        });
        *step += u64::from(token.is_some());
        self.world.common.judge.lock().pieces.extend(token.filter(|_| offset < PIECES));
    }

    /// Takes the next step of adding a random node to a group, or of removing it.
    fn change(&mut self, gid: GroupId) {
        let Some((n, status)) = self.leader(gid) else { return };
        let (list, node) = (status.group.list, NodeId(1 + trouble::any(&mut self.world) as u32));
        let leaves = self.world.random.one_in(2);
        let step = match (list.on(node), list.is_voter(node)) {
            (None, _) => Step::AddLearner,
            (_, true) if list.voters.len() < 3 && !self.world.random.one_in(8) => return,
            _ if leaves && gid == SHARD => Step::Remove,
            (_, true) => Step::Demote,
            (_, false) => Step::Promote,
        };
        let leader = self.replication(n).unwrap();
        if node == leader.node() {
            let _ = leader.leave(gid);
        } else {
            let _ = leader.change_members(gid, list.index, step, node);
        }
    }

    /// Simulates a node's control plane for one group.
    fn control(&mut self, n: usize, gid: GroupId) {
        if let Some(known) = self.status(n, gid).map(|status| status.group.committed_list) {
            let newest = self.lists.get_mut(&gid).unwrap();
            assert!(known.index != newest.index || known == *newest, "{known:?} and {newest:?}");
            *newest = std::cmp::max_by_key(known, newest.clone(), |list| list.index);
        }
        let list = self.lists[&gid].clone();
        let Some(replication) = self.replication(n) else { return };
        // A fatal error shows again at the next poll.
        let is_dropped = replication.drop_replica(gid, &list) == Ok(Ok(true));
        let _ = replication.add_replica(gid, list);
        if let Some(status) = replication.status(gid).filter(|status| !status.group.is_installing) {
            let (start, end) = rows_span(gid);
            let (span, below) = (Span { start: Some(&start), end: Some(&end) }, status.mark.newest);
            replication.engine().set_gc(Keyspace::DATA, span, below.0, Arc::default()).unwrap();
        }
        self.counts[2] += u64::from(is_dropped);
        self.transfer(n, gid);
    }

    /// Takes the next step of a snapshot for the replica on `n`.
    fn transfer(&mut self, n: usize, gid: GroupId) {
        let now = self.world.now();
        let before =
            self.transfers.remove(&(n, gid)).filter(|transfer| now < transfer.since + PATIENCE);
        let reply = before.and_then(|transfer| self.world.common.snapshots.remove(&transfer.token));
        if let (Some(waiting), None) = (before, &reply) {
            self.transfers.insert((n, gid), waiting);
            return;
        }
        let token = self.world.token();
        let (sender, name) = before.map_or((n, 0), |transfer| (transfer.sender, transfer.name));
        let mut next = Transfer { token, since: now, sender, name };
        let is_asked = match reply {
            None | Some(Err(_)) => self
                .replication(n)
                .is_some_and(|replication| replication.prepare_install(gid, token) == Ok(Ok(()))),
            Some(Ok(SnapshotReply::Prepared(request))) => {
                next.sender = trouble::any(&mut self.world);
                let sender = self.replication(next.sender);
                sender.is_some_and(|replication| {
                    replication.open_snapshot(gid, (request, None), token).is_ok()
                })
            }
            Some(Ok(SnapshotReply::Chunk(chunk, _))) => self
                .replication(n)
                .is_some_and(|replication| replication.install_chunk(gid, &chunk, token).is_ok()),
            Some(Ok(SnapshotReply::Written(true))) => {
                self.counts[0] += 1;
                false
            }
            Some(Ok(other)) => {
                if let SnapshotReply::Opened(name) = other {
                    next.name = name;
                }
                self.replication(next.sender)
                    .map(|replication| replication.read_snapshot(next.name, token))
                    .is_some()
            }
        };
        if is_asked {
            self.transfers.insert((n, gid), next);
        }
    }

    /// Cuts the power of one end of a running transfer.
    fn crash_a_transfer(&mut self) {
        let Some(((receiver, _), transfer)) = self.transfers.first_key_value() else { return };
        let n = if self.world.random.one_in(4) { transfer.sender } else { *receiver };
        if self.world.nodes[n].up.is_some() {
            self.world.crash(n, Crash::AnySubset(50));
            self.world.start(n);
            self.counts[1] += 1;
        }
    }

    pub fn work(&mut self) {
        for n in 0..NODES {
            for gid in GROUPS {
                self.control(n, gid);
            }
        }
        if self.is_calm {
            return;
        }
        let gid = GROUPS[(self.world.random.below(4) as usize).min(2)];
        self.write(gid);
        let n = trouble::any(&mut self.world);
        match self.world.random.below(200) {
            0..=11 if self.changes_members => self.change(gid),
            12 => self.crash_a_transfer(),
            13..=50 => self.world.barrier(n, gid),
            _ => {}
        }
    }

    /// Whether all members of each group have applied all of its log, and no other node has a
    /// replica.
    fn has_converged(&mut self) -> bool {
        GROUPS.iter().all(|gid| {
            let Some((_, led)) = self.leader(*gid) else { return false };
            let retired = self.world.retired;
            (0..NODES).filter(|n| Some(*n) != retired).all(|n| {
                let listed = led.group.list.on(NodeId(n as u32 + 1));
                let own =
                    self.status(n, *gid).map(|status| (status.group.replica, status.mark.index));
                let has_rows = own.is_some() || self.contents(n, *gid).is_empty();
                own == listed.map(|member| (member.replica, led.group.last)) && has_rows
            })
        })
    }

    /// The keys and values of a group's newest rows and of its records on a node.
    fn contents(&mut self, n: usize, gid: GroupId) -> Vec<(Vec<u8>, Vec<u8>)> {
        let Some(replication) = self.replication(n) else { return vec![(Vec::new(), Vec::new())] };
        let (engine, mut found) = (replication.engine(), Vec::new());
        let (at, (start, end)) = (engine.complete_snapshot(), records_span(gid));
        for keyspace in [Keyspace::PREPARED, Keyspace::TRANSACTIONS, Keyspace::PIECES] {
            let span = Span { start: Some(&start), end: Some(&end) };
            let mut records = engine.scan(&at, keyspace, span, Direction::Forward).unwrap();
            while let Some((key, value)) = records.next().unwrap() {
                found.push((key.to_vec(), value.to_vec()));
            }
        }
        let ((start, end), visibility) = (rows_span(gid), Visibility::up_to(u64::MAX));
        let span = Span { start: Some(&start), end: Some(&end) };
        let mut rows = engine
            .scan_at(&at, Keyspace::DATA, span, visibility, None, Direction::Forward)
            .unwrap();
        while let Some(row) = rows.next().unwrap() {
            found.push((row.key.to_vec(), row.value.unwrap().to_vec()));
        }
        found
    }

    /// Ends the faults. All members must come to apply all entries.
    pub fn heal_logs(&mut self) {
        trouble::end(&mut self.world);
        self.is_calm = true;
        let end = self.world.now() + 90_000 * MS;
        while !self.has_converged() {
            let all =
                |run: &mut Self| GROUPS.map(|gid| [0, 1, 2, 3, 4].map(|n| run.status(n, gid)));
            assert!(self.world.now() < end, "no convergence: {:#?}", all(self));
            for _ in 0..20 {
                self.work();
                self.world.calm_step(5 * MS);
            }
        }
    }

    /// Ends the faults. All members must come to hold the same rows, with every acknowledged write.
    pub fn heal(&mut self) {
        self.heal_logs();
        for gid in GROUPS {
            let (leader, led) = self.leader(gid).unwrap();
            let expected = self.contents(leader, gid);
            for node in led.group.list.nodes() {
                assert!(self.contents(node.0 as usize - 1, gid) == expected, "{gid} on {node}");
            }
            if let Some((_, row)) = expected.iter().find(|(key, _)| *key == key_in_pieces(gid)) {
                assert!(row.iter().copied().eq(0..PIECES as u8), "{gid}: {row:?}");
            }
            let judge = self.world.common.judge.lock();
            let has = |token: &u64| expected.contains(&(key_of(gid, *token), Vec::new()));
            assert!(judge.kept.get(&gid).into_iter().flatten().all(has), "{gid} lost a write");
            assert!(!judge.lost.get(&gid).into_iter().flatten().any(has), "{gid} has a lost write");
        }
    }
}

fn run(seed: u64) -> [u64; 5] {
    let founders = if seed.is_multiple_of(4) { 1 } else { 3 };
    let mut run = Run::new(seed, founders);
    run.world.common.log_bytes_max = 128 << 10;
    let trouble = Trouble::draw(&mut run.world, 6);
    run.start();
    for step in 0..3_000 {
        trouble.strike(&mut run.world);
        run.write_in_pieces(GROUPS[step % GROUPS.len()]);
        run.work();
        trouble.tick(&mut run.world);
    }
    run.heal();
    trouble::crash_all(&mut run.world);
    run.heal();
    let writes =
        run.world.common.judge.lock().kept.values().map(|writes| writes.len() as u64).sum();
    let [snapshots, crashes, drops] = run.counts;
    [
        writes,
        run.lists.values().map(|list| u64::from(list.additions)).sum(),
        snapshots,
        crashes,
        drops,
    ]
}

#[test]
#[ignore = "slow"] // Simulates five nodes, at about two seconds a seed.
fn replicas_that_join_move_and_crash_inside_snapshots_lose_nothing_and_agree() {
    let (seeds, total) = seeds::run_all(env!("CARGO_PKG_NAME"), "moves", 10, run);
    for mark in ["a_stored_piece_is_loaded", "an_entry_refers_to_pieces"] {
        assert!(seeds < 10 || marks::count(mark) > 0, "{mark} was not reached");
    }
    println!("{seeds} seeds: [writes, additions, snapshots, crashes in them, drops] {total:?}");
    assert!(
        seeds < 10 || total.iter().all(|count| *count >= seeds / 2),
        "too little happened: {total:?}"
    );
}

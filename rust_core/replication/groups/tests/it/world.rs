//! Simulated replication without requests or sessions, with a checker that sees every node's
//! proposals, applied entries and answers.

use std::fmt::Write as _;
use std::path::Path;
use std::sync::Arc;

use phantom_base::sync::Mutex;
use phantom_base::{Error, GroupId, Map, Nanos, NodeId, Set, Timestamp};
use phantom_groups::entry::{BoundTable, NewEntry};
use phantom_groups::frame::BadFrame;
use phantom_groups::{Replication, Settings, SnapshotReply};
use phantom_lsm::Keyspace;
use phantom_raft::{BarrierAnswer, Event, Limits, Network};
use phantom_runtime::Runtime;
use phantom_sim::{Boot, DIR, MS, Machine};
use phantom_vfs::Vfs;

use crate::cluster::World;
use crate::judge::{Judge, Witness};

pub const GROUPS: [GroupId; 2] = [GroupId::SYSTEM, GroupId::ROWS];

/// The output of one `poll`.
pub struct Polled {
    /// Peers and streams with bytes to send.
    pub out: Vec<(NodeId, u8)>,
    /// Groups for which an election is due.
    pub elections: Vec<GroupId>,
    /// Events, for the trace.
    pub events: Vec<u8>,
    /// Whether anything was done.
    pub moved: bool,
    /// How long the node may sleep; 0 while work remains.
    pub sleep_ns: Nanos,
}

/// The replication of a node that runs.
pub struct Replica {
    pub replication: Replication,
    pub runtime: Arc<Runtime>,
    /// The tokens that this incarnation has not answered yet.
    owed: Set<u64>,
    /// When to campaign, by group.
    pub campaigns: Map<GroupId, Nanos>,
}

/// The state shared by all replicas of a world.
pub struct SharedState {
    pub judge: Arc<Mutex<Judge>>,
    /// The events that nodes have reported.
    pub events: Vec<(NodeId, Event)>,
    /// The results of snapshot commands, by token.
    pub snapshots: Map<u64, phantom_groups::Result<SnapshotReply>>,
    pub log_bytes_max: u64,
    pub table_bytes: u64,
    pub disk_reserve: Option<u64>,
    /// The network profile of nodes started from now on.
    pub network: Network,
}

impl Default for SharedState {
    fn default() -> Self {
        let (events, network) = (Vec::new(), Network::Lan);
        Self {
            judge: Arc::default(),
            events,
            snapshots: Map::new(),
            log_bytes_max: 1 << 30,
            table_bytes: Settings::default().table_bytes,
            disk_reserve: None,
            network,
        }
    }
}

fn answer(error: &phantom_groups::Error) -> Error {
    Error::new(error.sqlstate(), error.to_string())
}

impl Replica {
    pub fn open(boot: Boot, cluster: u64, common: &SharedState) -> Result<Self, Error> {
        let Boot { fs, clock, runtime, random } = boot;
        let random = Box::new(random.fork(2));
        let settings = Settings {
            cluster: Some(cluster),
            limits: Limits::of(common.network),
            memory_bytes: 16 << 20,
            memtable_bytes: 64 << 10,
            ingest_bytes: 256,
            segment_bytes: 64 << 10,
            release_entries: 4,
            chunk_bytes: 4 << 10,
            log_bytes_max: common.log_bytes_max,
            table_bytes: common.table_bytes,
            disk_reserve: common.disk_reserve,
            observer: Box::new(Witness(Arc::clone(&common.judge))),
            ..Settings::default()
        };
        let runtime_too = Arc::clone(&runtime);
        let opened = Replication::open(fs, Path::new(DIR), settings, runtime_too, clock, random);
        let replication = opened.map_err(|error| answer(&error))?;
        Ok(Self { replication, runtime, owed: Set::new(), campaigns: Map::new() })
    }

    pub fn feed(&mut self, peer: NodeId, stream: u8, bytes: &[u8]) -> Result<usize, BadFrame> {
        let fed = self.replication.feed(peer, stream, bytes)?;
        assert_eq!(fed, bytes.len(), "Raft's own bytes press nobody back");
        Ok(fed)
    }

    pub fn poll(&mut self, id: NodeId, common: &mut SharedState) -> Result<Polled, Error> {
        let effects = self.replication.poll(2 * MS).map_err(|error| answer(&error))?;
        let mut judge = common.judge.lock();
        for done in &effects.done {
            self.owed.remove(&done.token);
            judge.done(done);
        }
        for answer in &effects.barriers {
            self.owed.remove(&answer.token);
            judge.barrier(answer);
        }
        let mut shown = String::new();
        let mut elections = Vec::new();
        for event in effects.events {
            write!(shown, "{event:?}").expect("a string");
            judge.event(id, &event);
            if let Event::ElectionDue(gids) = &event {
                elections.extend(gids);
            }
            common.events.push((id, event));
        }
        common.snapshots.extend(effects.snapshots);
        for gid in self.replication.groups() {
            judge.mark(id, gid, self.replication.status(gid).expect("a group").mark);
        }
        let (moved, sleep_ns) = (effects.moved, effects.sleep_ns);
        Ok(Polled { out: effects.out, elections, events: shown.into_bytes(), moved, sleep_ns })
    }

    /// Releases the checker from the answers that this incarnation will never give.
    pub fn forget_tokens(&self, common: &SharedState) {
        common.judge.lock().forget(&self.owed);
    }
}

impl World {
    /// Proposes a write of `bytes` to a group through a node; refused if it does not lead.
    pub fn propose(&mut self, n: usize, gid: GroupId, bytes: usize) -> Option<u64> {
        self.propose_entry(n, gid, |token, _| write_of(gid, token, bytes))
    }

    /// Proposes the entry that `make` gives for a token and a timestamp.
    pub fn propose_entry(
        &mut self,
        n: usize,
        gid: GroupId,
        make: impl FnOnce(u64, Timestamp) -> NewEntry,
    ) -> Option<u64> {
        let token = self.token();
        let up = self.nodes[n].up.as_mut()?;
        let timestamp = up.replication.tick_hlc()?;
        let entry = make(token, timestamp);
        let index = up.replication.propose(gid, entry, token).ok()?;
        up.owed.insert(token);
        self.common.judge.lock().propose(token, gid, index, timestamp);
        Some(token)
    }

    pub fn barrier(&mut self, n: usize, gid: GroupId) {
        let token = self.token();
        let judge = Arc::clone(&self.common.judge);
        let Some(up) = self.nodes[n].up.as_mut() else { return };
        let Ok(answer) = up.replication.barrier(gid, token) else { return };
        let mut judge = judge.lock();
        judge.ask(token, gid);
        if let Some(outcome) = answer {
            judge.lease(gid, outcome);
            judge.barrier(&BarrierAnswer { token, gid, outcome });
        } else {
            up.owed.insert(token);
        }
    }

    /// Every acknowledged write is there and no superseded one is, on every node.
    pub fn judge_contents(&self) {
        let judge = self.common.judge.lock();
        for node in &self.nodes {
            let engine = node.up.as_ref().expect("all run at the end").replication.engine();
            for gid in GROUPS {
                let has = |token: &u64| {
                    let key = key_of(gid, *token);
                    engine.get(None, Keyspace::PREPARED, &key).expect("a read").is_some()
                };
                for token in judge.kept.get(&gid).into_iter().flatten() {
                    assert!(has(token), "{}: {gid} lost acknowledged write {token}", node.id);
                }
                for token in judge.lost.get(&gid).into_iter().flatten() {
                    assert!(!has(token), "{}: {gid} has superseded write {token}", node.id);
                }
            }
        }
    }

    /// Whether all nodes have applied exactly the committed entries.
    pub fn has_converged(&self) -> bool {
        let status = |node: &Machine<Replica>, gid| node.up.as_ref()?.replication.status(gid);
        GROUPS.iter().all(|gid| {
            let all: Vec<_> = self.nodes.iter().map(|node| status(node, *gid)).collect();
            let leads = |s: &phantom_groups::Status| s.group.members.len() > 1;
            let has_leader = all.iter().flatten().any(leads) || self.nodes.len() == 1;
            let last = all.iter().flatten().map(|s| s.group.last).max();
            has_leader && all.iter().all(|s| s.as_ref().map(|s| s.mark.index) == last)
        })
    }

    /// Leaves `bytes` free on a node's disk.
    pub fn leave_free(&self, n: usize, bytes: u64) {
        let fs = &self.nodes[n].fs;
        let space = fs.space().expect("a simulated disk tells");
        fs.set_budget(space.total - space.free + bytes);
    }
}

pub fn key_of(gid: GroupId, token: u64) -> Vec<u8> {
    [gid.0.to_be_bytes(), token.to_be_bytes()].concat()
}

fn write_of(gid: GroupId, token: u64, bytes: usize) -> NewEntry {
    let mut txn = [0; 16];
    txn[..8].copy_from_slice(&token.to_le_bytes());
    NewEntry::batch(txn, &[BoundTable { oid: 1, version: 1 }], |ops| {
        ops.put(Keyspace::PREPARED, &key_of(gid, token), &vec![token as u8; bytes]);
        ops.put_at(Keyspace::DATA, b"row", Timestamp::from_ms(token).0, &token.to_le_bytes());
    })
}

//! Writes a new data directory from the pages of a backup, while no node runs.
//!
//! The result has a replica of every group, with node 1 as its only voter, but no formation: its
//! first start founds a cluster of one. Each log begins above index 1, so that a later replica gets
//! a snapshot instead of an empty log.
//!
//! The directory can instead be one part of a restore to several nodes. It then has groups 1 and 2,
//! which must be equal in all parts, and the only replica of some shards.

use std::path::Path;
use std::sync::Arc;

use phantom_base::{GroupId, LogIndex, Lsn, NodeId, Term, Timestamp};
use phantom_log::{Level, Record, Stream};
use phantom_lsm::{
    Batch, Engine, EngineOptions, Keyspace, OpKind, Ops, Visibility, decompress_ops,
};
use phantom_mvcc::Reader;
use phantom_mvcc::key::{FIRST_SET, RelationId, SYSTEM_SET, set_of_group, value_of};
use phantom_raft::{HardState, Members};
use phantom_vfs::Vfs;

use super::clock::Bound;
use super::error::{Error, Result};
use super::formation::{NoClock, encode_bound, encode_hard_state, group_slot, node_slot};
use super::groups::stored::floor_key;
use super::workers::apply::{Mark, mark_key};

/// The entry that the restored rows stand for.
const INDEX: LogIndex = LogIndex(1);
const TERM: Term = Term(1);

/// A directory that is being restored.
pub struct Restorer {
    engine: Arc<Engine>,
    /// The relations of the system's set that are restored.
    system_relations: Vec<u32>,
    part: NodeShare,
}

/// The share of one node, among nodes that are numbered from 1.
struct NodeShare {
    node: u32,
    nodes: u32,
    /// The number of nodes that vote in groups 1 and 2. The later ones are learners.
    founders: u32,
}

impl NodeShare {
    fn has_set(&self, set: u32) -> bool {
        set <= FIRST_SET || set % self.nodes + 1 == self.node
    }

    fn members(&self, gid: GroupId) -> Members {
        if set_of_group(gid) > FIRST_SET {
            return Members::founding(&[NodeId(self.node)], &[]);
        }
        let nodes: Vec<NodeId> = (1..=self.nodes).map(NodeId).collect();
        let (voters, learners) = nodes.split_at(self.founders as usize);
        Members::founding(voters, learners)
    }
}

/// A system row that a restore writes last, over the rows of the backup.
pub struct RestoredRow {
    /// Colocation set and number.
    pub relation: u64,
    /// Encoded key columns.
    pub key: Vec<u8>,
    /// The new row; `None` removes it.
    pub value: Option<Vec<u8>>,
}

fn relation_of(id: u64) -> RelationId {
    RelationId { set: (id >> 32) as u32, number: (id & u64::from(u32::MAX)) as u32 }
}

impl Restorer {
    /// Begins in a directory without a database. `name` must be random.
    pub fn create(
        fs: Arc<dyn Vfs>,
        dir: &Path,
        name: [u8; 16],
        system_relations: Vec<u32>,
    ) -> Result<Self> {
        let engine = Engine::open(fs, dir, EngineOptions::new(name, Arc::new(NoClock)))?;
        if engine.log().node_state(node_slot::FORMATION).is_some() {
            return Err(Error::BadFormation("already exists in the directory to restore into"));
        }
        Ok(Self {
            engine: Arc::new(engine),
            system_relations,
            part: NodeShare { node: 1, nodes: 1, founders: 1 },
        })
    }

    /// Restores only the share of `node`: the shards whose set modulo `nodes` is one less than it.
    /// The first `founders` nodes vote in groups 1 and 2. Call it before any write.
    pub fn set_part(&mut self, node: u32, nodes: u32, founders: u32) -> Result<()> {
        if !(1..=nodes).contains(&node) || !(1..=nodes).contains(&founders) {
            return Err(Error::BadFormation("must include this node and its founders"));
        }
        self.part = NodeShare { node, nodes, founders };
        Ok(())
    }

    /// Writes the versions of a compressed page that were committed in `after..=upto`, excluding
    /// `after`. Each key's versions must arrive oldest first.
    pub fn write(&self, page: &[u8], after: Timestamp, upto: Timestamp) -> Result<()> {
        let (page, mut ops) = (decompress_ops(page)?, Batch::new());
        for op in Ops::new(&page) {
            let op = op?;
            let logical = op.key.split_last_chunk::<8>().filter(|_| op.keyspace == Keyspace::DATA);
            let Some((relation, _)) = logical.and_then(|(key, _)| RelationId::parse(key)) else {
                return Err(Error::Damaged("a page has an operation that is not a row".into()));
            };
            let is_kept = if relation.set == SYSTEM_SET {
                self.system_relations.contains(&relation.number)
            } else {
                self.part.has_set(relation.set)
            };
            if is_kept && after.0 < op.timestamp() && op.timestamp() <= upto.0 {
                match op.kind {
                    OpKind::Put => ops.put(op.keyspace, op.key, op.value),
                    OpKind::Delete => ops.delete(op.keyspace, op.key),
                };
            }
        }
        self.engine.ingest(Keyspace::DATA, &[ops.bytes()], &[], Lsn(0))?;
        Ok(self.engine.run_jobs()?)
    }

    /// The rows of a relation that have been written so far.
    pub fn rows(&self, relation: u64) -> phantom_base::Result<Vec<Vec<u8>>> {
        let reader = Reader::newest(Arc::clone(&self.engine), Visibility::up_to(u64::MAX));
        let relation = relation_of(relation);
        let (mut scan, mut rows) = (reader.scan(&relation.prefix(), &relation.end())?, Vec::new());
        while let Some(entry) = scan.next()? {
            rows.push(entry.row.to_vec());
        }
        Ok(rows)
    }

    /// Writes `puts`, and makes groups 1 to `groups` durable as of `at`. The node's clock and its
    /// history will start above both `at` and `now`.
    pub fn finish(
        self,
        groups: u64,
        puts: &[RestoredRow],
        at: Timestamp,
        now: Timestamp,
    ) -> Result<()> {
        let mut ops = Batch::new();
        for put in puts {
            let key = relation_of(put.relation).key(&put.key);
            match &put.value {
                Some(row) => ops.put_at(Keyspace::DATA, &key, at.0, &value_of(row)),
                None => ops.delete_at(Keyspace::DATA, &key, at.0),
            };
        }

        // Give each group its members, and a log that begins after the restored state.
        // A replica cannot be read while its newest timestamp is below its floor.
        let mark = Mark { index: INDEX, newest: at.max(now), ..Mark::default() }.encode();
        let local_groups =
            (1..=groups).map(GroupId).filter(|gid| self.part.has_set(set_of_group(*gid)));
        let groups: Vec<_> =
            local_groups.map(|gid| (gid, self.part.members(gid).encode())).collect();
        let hard =
            encode_hard_state(&HardState { term: TERM, commit: INDEX, ..HardState::default() });
        let bound = encode_bound(Bound { at: at.max(now), slack_ms: 0 });
        let mut records = vec![Record::Node { slot: node_slot::HLC_BOUND, bytes: &bound }];
        for (gid, members) in &groups {
            ops.put(Keyspace::APPLIED, &mark_key(*gid), &mark);
            ops.put(Keyspace::APPLIED, &floor_key(*gid), &at.max(now).0.to_le_bytes());
            let stream = Stream(gid.0);
            records.extend([
                Record::State { stream, slot: group_slot::CONFIGURATION, bytes: members },
                Record::State { stream, slot: group_slot::HARD_STATE, bytes: &hard },
                Record::Release { stream, index: INDEX.0, term: TERM.0 },
            ]);
        }

        // The log must be durable before the tables that refer to it.
        let log = self.engine.log();
        let end = log.push(&records)?;
        log.commit(end, Level::Durable)?;
        let positions: Vec<_> = groups.iter().map(|(gid, _)| (gid.0, INDEX.0)).collect();
        self.engine.apply(&[ops.bytes()], &positions, end)?;
        Ok(self.engine.flush()?)
    }
}

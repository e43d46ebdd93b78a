//! Divides a fragment's rows among nodes and workers.
//!
//! The planner decides how many tasks are worth their cost. Where they run is decided for each
//! execution, because leaders move while a plan stays cached.

use phantom_base::{Map, Nanos, NodeId, Set};
use phantom_catalog::Table;
use phantom_gateway::cluster::Cluster;
use phantom_lsm::{Engine, Keyspace};
use phantom_mvcc::key::{DATA, RelationId, group_of_set};
use phantom_types::codec::key::column_len;

use super::storage::KeyRange;

/// A node that has sent nothing for this long gets no task, and loses those that it has.
pub const SILENCE_NS: Nanos = 3_000_000_000;

/// Assigns each shard to a node: its leader, or else another replica, this node's first. If the
/// leaders outnumber `tasks_max`, this node takes the shards that it holds.
pub fn assign(
    sets: &[u32],
    tasks_max: usize,
    lost: &Set<NodeId>,
    cluster: &dyn Cluster,
) -> Map<NodeId, Vec<u32>> {
    let here = cluster.node();
    let is_usable = |node: &NodeId| {
        !lost.contains(node) && cluster.is_connected(*node) && cluster.hears(*node, SILENCE_NS)
    };
    let leader = |set: u32| cluster.leader(group_of_set(set));
    let leaders: Set<NodeId> = sets.iter().map(|set| leader(*set)).collect();
    let mut shares: Map<NodeId, Vec<u32>> = Map::new();
    for set in sets {
        let group = group_of_set(*set);
        let is_here = cluster.is_readable(group);
        let node = match leader(*set) {
            _ if is_here && leaders.len() > tasks_max => here,
            leader if leader == here || is_usable(&leader) => leader,
            _ if is_here => here,
            _ => cluster.voters(group).into_iter().find(is_usable).unwrap_or(here),
        };
        shares.entry(node).or_default().push(*set);
    }
    shares
}

/// Distributes shards round-robin among at most `workers` workers.
pub fn deal(sets: &[u32], workers: usize) -> Vec<Vec<u32>> {
    let workers = workers.min(sets.len());
    (0..workers).map(|at| sets.iter().copied().skip(at).step_by(workers).collect()).collect()
}

/// Cuts a local table into at most `pieces` ranges of about equal size. Rows with equal values in
/// the first key column stay together, so tables that are joined on it can share the ranges.
pub fn key_ranges(table: &Table, pieces: usize, engine: &Engine) -> Vec<KeyRange> {
    let relation = RelationId { set: table.sets().first(), number: table.storage_id };
    let (prefix, end) = (relation.prefix(), relation.end());
    let keys =
        engine.keys_between_cached(Keyspace(DATA), (&prefix, &end), pieces).unwrap_or_default();
    let first = table.primary_key.first().and_then(|attnum| table.column(*attnum));
    let bound = |key: &Vec<u8>| {
        let key = key.get(relation.key(&[]).len()..)?;
        let length = first.map_or(Some(key.len()), |column| column_len(column.ty, key))?;
        key.get(..length).map(<[u8]>::to_vec)
    };
    let bounds: Set<Vec<u8>> = keys.iter().filter_map(bound).collect();
    let bounds = || bounds.iter().cloned().map(Some);
    let starts = [None].into_iter().chain(bounds());
    starts.zip(bounds().chain([None])).map(|(start, end)| KeyRange { start, end }).collect()
}

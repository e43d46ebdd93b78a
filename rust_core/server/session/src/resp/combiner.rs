//! Combines the plain SETs of many connections into one statement for each shard.
//!
//! A statement costs many times more than one of its rows. So each shard has a *lane* with one
//! statement in flight, and the SETs that arrive meanwhile form its next *round*. Of two SETs of a key
//! in one round only the later is stored, as if it had followed at once.
//!
//! A full round gains nothing by waiting, so it starts in a further *slot* of its lane. It is then
//! computed while the earlier rounds wait for a lookup or a sync. A connection is in one round at a
//! time, so rounds may end in any order.
//!
//! Pipelines whose keys are in several shards share one further lane. Its rounds commit across
//! shards, and are atomic, so each pipeline keeps its order.
//!
//! A lane waits only briefly for a lock. If a round fails without effect, each of its connections
//! runs its own statement, so a locked key holds up no other for long.

use std::collections::VecDeque;

use phantom_base::{Error, Map, sqlstate};
use phantom_executor::point::ROWS_MAX;

use super::shortcut::{JOINED_BYTES_MAX, Shape};
use super::{Shared, Store};
use crate::caller::Parameter;

/// SETs of different connections that are this close in time count as concurrent, in milliseconds.
const CONCURRENT_MS: u64 = 10;
/// The most rounds that the lane of a shard has in flight.
const SLOTS: u8 = 3;

/// The SETs that can share a statement.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LaneId {
    pub(super) role: String,
    pub(super) database: u8,
    /// `None` for the pipelines that span shards.
    pub(super) shard: Option<u32>,
}

/// The place of one round in flight. Each has a session of its own.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SlotId(LaneId, u8);

/// A key's id, its value, and its time to live in milliseconds.
pub type Write<'a> = (&'a [u8], &'a [u8], Option<i64>);

#[derive(Debug, Default)]
struct Round {
    rows: Map<Vec<u8>, (Vec<u8>, Option<i64>)>,
    size_bytes: usize,
    connections: Vec<u64>,
}

#[derive(Debug, Default)]
struct Lane {
    waiting: VecDeque<Round>,
    /// By slot, the connections of a round in flight, and whether its statement could start.
    running: Map<u8, (Vec<u64>, bool)>,
}

impl Lane {
    /// The slot in which the next round can start now, if there is one.
    fn free_slot(&self, id: &LaneId) -> Option<u8> {
        // Rounds that span shards could deadlock with each other.
        let has_full_round = self.waiting.len() > 1 && id.shard.is_some();
        let may_start = has_full_round || self.running.is_empty() && !self.waiting.is_empty();
        (0..SLOTS).find(|slot| may_start && !self.running.contains_key(slot))
    }
}

/// The lanes that have work.
#[derive(Debug, Default)]
pub struct Combiner {
    lanes: Map<LaneId, Lane>,
    /// The connection that began the latest SET, and the time of that.
    latest: (u64, u64),
}

impl Combiner {
    /// Records a connection's SET. Returns whether another connection has just begun one too.
    pub fn note_writer(&mut self, connection: u64, now_ms: u64) -> bool {
        let (other, at_ms) = std::mem::replace(&mut self.latest, (connection, now_ms));
        other != connection && now_ms <= at_ms + CONCURRENT_MS
    }

    /// Adds a connection's writes, at most `ROWS_MAX`, to the last round of a lane.
    pub fn submit(&mut self, lane: LaneId, connection: u64, writes: &[Write<'_>]) {
        let waiting = &mut self.lanes.entry(lane).or_default().waiting;
        let has_room = |round: &Round| {
            round.rows.len() + writes.len() <= ROWS_MAX && round.size_bytes < JOINED_BYTES_MAX
        };
        if !waiting.back().is_some_and(has_room) {
            waiting.push_back(Round::default());
        }
        let round = waiting.back_mut().expect("a round is waiting");
        for (id, value, ttl_ms) in writes {
            round.size_bytes += id.len() + value.len();
            round.rows.insert(id.to_vec(), (value.to_vec(), *ttl_ms));
        }
        round.connections.push(connection);
    }
}

impl Shared {
    /// The slots with a round in flight.
    pub fn busy_slots(&self) -> Vec<SlotId> {
        let mut slots = Vec::new();
        for (id, lane) in &self.combiner.lanes {
            slots.extend(lane.running.keys().map(|slot| SlotId(id.clone(), *slot)));
        }
        slots
    }

    /// A slot in which a round can start now, if there is one.
    pub fn ready_slot(&self) -> Option<SlotId> {
        let mut lanes = self.combiner.lanes.iter();
        lanes.find_map(|(id, lane)| lane.free_slot(id).map(|slot| SlotId(id.clone(), slot)))
    }

    /// Whether `ready_slot` finds one.
    pub fn can_start_round(&self) -> bool {
        self.combiner.lanes.iter().any(|(id, lane)| lane.free_slot(id).is_some())
    }

    /// Starts a round in the slot that `ready_slot` has returned. `store` is the slot's own.
    pub fn start_round(&mut self, slot: &SlotId, store: &mut dyn Store) {
        let SlotId(id, number) = slot;
        let lane = self.combiner.lanes.get_mut(id).expect("a ready slot has a lane");
        let round = lane.waiting.pop_front().expect("a ready slot has a round");
        let mut parameters = Vec::with_capacity(1 + 3 * round.rows.len());
        parameters.push(Parameter::Int8(store.draw().cast_signed()));
        for (id, (value, ttl_ms)) in &round.rows {
            let ttl = ttl_ms.map_or(Parameter::Null, Parameter::Int8);
            parameters.extend([Parameter::Binary(id), Parameter::Binary(value), ttl]);
        }
        let text = self.texts.get(Shape::Upsert, id.database, round.rows.len());
        let has_started = store.start(&id.role, text, &parameters);
        lane.running.insert(*number, (round.connections, has_started));
    }

    /// Ends a slot's round if its statement has. Returns the connections, which must each be given
    /// the outcome with `RespSession::end_round`.
    pub fn finish_round(
        &mut self,
        slot: &SlotId,
        store: &mut dyn Store,
    ) -> Option<(Vec<u64>, Result<(), Error>)> {
        let SlotId(id, number) = slot;
        let lane = self.combiner.lanes.get_mut(id)?;
        let outcome = if lane.running.get(number)?.1 {
            store.take_result()?.results.map(drop)
        } else {
            Err(Error::new(sqlstate::CONNECTION_FAILURE, "the statement could not start"))
        };
        let (connections, _) = lane.running.remove(number)?;
        if lane.waiting.is_empty() && lane.running.is_empty() {
            self.combiner.lanes.remove(id);
        }
        Some((connections, outcome))
    }
}

//! Searches of local shard replicas, for the control plane.
//!
//! A search finds every write that was acknowledged before it arrived:
//!
//! 1. It passes a read barrier, so the replica has applied or prepared all of them.
//! 2. It waits for the parts that are prepared by then.
//! 3. It waits for a generation at or above the replica's newest version.

use phantom_base::panics::contain;
use phantom_base::sync::Arc;
use phantom_base::{Error, GroupId, Map, Nanos, Result, Timestamp, sqlstate};
use phantom_groups::Replication;
use phantom_index::derived::Generation;
use phantom_index::search::{PinAction, Request, Search, TextBody};
use phantom_mvcc::Reader;
use phantom_mvcc::key::{RelationId, group_of_set, set_of_group};

use super::{Indexes, JobResult, format_of};

const MS: Nanos = 1_000_000;
/// The limit on the points in time that a node keeps, counted by shard.
const PINS_MAX: usize = 500;

enum Stage {
    Barrier,
    /// Waits until no part with a vote at or below this is prepared.
    Votes(Timestamp),
    /// Waits for a generation at or above this.
    Generation(Timestamp),
}

pub(crate) struct WaitingSearch {
    relation: RelationId,
    /// The table's OID and the version that the request was compiled for.
    table: (u32, u32),
    request: Request,
    /// The text of the request, from which it can be run again.
    json: Vec<u8>,
    deadline: Nanos,
    stage: Stage,
}

/// A point in time: a generation, and a reader of its rows.
struct PointInTime {
    generation: Arc<Generation<TextBody>>,
    reader: Reader,
    expires: Nanos,
}

/// Searches that have not started, by token, and the points in time.
#[derive(Default)]
pub struct Searches {
    waiting: Map<u64, WaitingSearch>,
    pins: Map<(String, RelationId), PointInTime>,
    ended: Vec<(u64, Result<Vec<u8>>)>,
}

impl Searches {
    pub(crate) fn wait(&mut self, token: u64, waiting: WaitingSearch) {
        self.waiting.insert(token, waiting);
    }

    pub fn end(&mut self, token: u64, result: Result<Vec<u8>>) {
        self.waiting.remove(&token);
        self.ended.push((token, result));
    }

    pub(crate) fn fail_all(&mut self, relation: RelationId, error: &Error) {
        for token in self.tokens(|waiting| waiting.relation == relation) {
            self.end(token, Err(error.clone()));
        }
    }

    pub(crate) fn take_ended(&mut self) -> Vec<(u64, Result<Vec<u8>>)> {
        std::mem::take(&mut self.ended)
    }

    pub(crate) fn drop_expired_pins(&mut self, now: Nanos) {
        self.pins.retain(|_, pinned| now < pinned.expires);
    }

    fn tokens(&self, is_wanted: impl Fn(&WaitingSearch) -> bool) -> Vec<u64> {
        self.waiting
            .iter()
            .filter(|(_, waiting)| is_wanted(waiting))
            .map(|(token, _)| *token)
            .collect()
    }
}

fn after(now: Nanos, ms: u64) -> Nanos {
    now.saturating_add(ms.saturating_mul(MS))
}

impl Indexes {
    /// Accepts a search of a table, by OID and version. Returns whether it waits for a barrier of its group.
    pub fn search(
        &mut self,
        token: u64,
        (group, table): (GroupId, (u32, u32)),
        json: &[u8],
        replication: &Replication,
    ) -> bool {
        let now = replication.now();
        let accepted = Request::parse(json).and_then(|request| {
            let relation = self.relation_of(group, table.0, replication)?;
            let stage =
                if request.stale { Stage::Generation(Timestamp::MIN) } else { Stage::Barrier };
            Ok(WaitingSearch {
                relation,
                table,
                deadline: after(now, request.timeout_ms),
                request,
                json: json.to_vec(),
                stage,
            })
        });
        let waiting = match accepted {
            Ok(waiting) => waiting,
            Err(error) => {
                self.searches.end(token, Err(error));
                return false;
            }
        };

        // A new search waits until the index is fresh enough.
        let Some(pin) = waiting.request.pin.as_ref().filter(|pin| pin.action != PinAction::Open)
        else {
            let needs_barrier = matches!(waiting.stage, Stage::Barrier);
            self.searches.wait(token, waiting);
            return needs_barrier;
        };

        // Otherwise close or search an existing point in time.
        let name = (pin.id.clone(), waiting.relation);
        if pin.action == PinAction::Close {
            self.searches.pins.remove(&name);
            self.searches.end(token, Ok(Search::empty_reply()));
        } else if let Some(pinned) = self.searches.pins.get_mut(&name) {
            pinned.expires = pinned.expires.max(after(now, pin.keep_ms));
            let (generation, reader) = (Arc::clone(&pinned.generation), pinned.reader.clone());
            self.run(token, waiting, generation, reader);
        } else {
            let error = Error::new(sqlstate::INVALID_CURSOR_NAME, "the point in time has expired");
            self.searches.end(token, Err(error));
        }
        false
    }

    /// The relation of a table's open index in a group.
    fn relation_of(
        &mut self,
        group: GroupId,
        oid: u32,
        replication: &Replication,
    ) -> Result<RelationId> {
        let (catalog, set) = (self.node.catalog.snapshot(), set_of_group(group));
        let table = catalog
            .table_by_oid(oid)
            .filter(|table| table.sets().contains(&set))
            .ok_or_else(index_changed_error)?;
        let relation = RelationId { set, number: table.storage_id };
        if self.tables.0 != catalog.version() || !self.node.watcher.is_watched(relation) {
            self.follow_catalog(replication);
        }
        if !self.tables.1.contains_key(&oid) {
            return Err(format_of(table).and_then(Result::err).unwrap_or_else(index_changed_error));
        }
        let is_served = self.open.contains_key(&relation) && replication.is_served(group);
        is_served.then_some(relation).ok_or_else(|| no_replica(group))
    }

    /// Takes the outcome of a search's barrier.
    pub fn barrier_ended(&mut self, token: u64, result: Result<()>) {
        let Some(waiting) = self.searches.waiting.get_mut(&token) else { return };
        let group = group_of_set(waiting.relation.set);
        match result {
            Ok(()) => {
                waiting.stage =
                    Stage::Votes(self.node.horizon.votes(group).pop().unwrap_or_default());
            }
            Err(error) => self
                .searches
                .end(token, Err(Error::new(sqlstate::CANNOT_CONNECT_NOW, error.message.clone()))),
        }
    }

    /// When a waiting search times out.
    pub fn next_deadline(&self) -> Option<Nanos> {
        self.searches.waiting.values().map(|waiting| waiting.deadline).min()
    }

    pub(crate) fn advance_searches(&mut self, replication: &Replication, now: Nanos) {
        for token in self.searches.tokens(|_| true) {
            if let Err(error) = self.advance(token, replication, now) {
                self.searches.end(token, Err(error));
            }
        }
    }

    fn advance(&mut self, token: u64, replication: &Replication, now: Nanos) -> Result<()> {
        // The search may already have started together with another.
        let Some(waiting) = self.searches.waiting.get_mut(&token) else { return Ok(()) };
        let (relation, group) = (waiting.relation, group_of_set(waiting.relation.set));
        if now >= waiting.deadline {
            return Err(Search::timed_out());
        }
        let open = self.open.get(&relation).filter(|_| self.node.watcher.is_watched(relation));
        let open = open.ok_or_else(|| no_replica(group))?;
        if let Stage::Votes(newest) = waiting.stage
            && self.node.horizon.votes(group).first().is_none_or(|oldest| *oldest > newest)
        {
            let (oid, version) = waiting.table;
            if self.node.catalog.committed_schema_version(relation.set, oid) != Some(version) {
                return Err(index_changed_error());
            }
            waiting.stage =
                Stage::Generation(self.node.horizon.newest_applied(group).unwrap_or_default());
        }
        let Stage::Generation(needed) = waiting.stage else { return Ok(()) };
        if open.table.version != waiting.table.1 {
            return Err(index_changed_error());
        }
        let reader = self.reader(relation, replication);
        if reader.visibility().at < needed.0 {
            return Ok(());
        }
        if open.index.current(reader.visibility()).is_some() {
            self.start_searches(relation, &reader, now);
        } else if open.index.wants_refresh(reader.visibility()) {
            self.refresh(relation, reader, now);
        }
        Ok(())
    }

    /// Starts the searches that the newest generation of an index satisfies. `reader` sees its rows.
    pub(crate) fn start_searches(&mut self, relation: RelationId, reader: &Reader, now: Nanos) {
        let Some(generation) =
            self.open.get(&relation).and_then(|open| open.index.generation()).cloned()
        else {
            return;
        };
        let is_satisfied = |waiting: &WaitingSearch| {
            waiting.relation == relation
                && matches!(waiting.stage, Stage::Generation(at) if at.0 <= reader.visibility().at)
        };
        for token in self.searches.tokens(is_satisfied) {
            let waiting = self.searches.waiting.remove(&token).expect("the search is waiting");
            if let Some(pin) = &waiting.request.pin {
                if self.searches.pins.len() >= PINS_MAX {
                    let message = format!("this node keeps {PINS_MAX} points in time already");
                    self.searches
                        .end(token, Err(Error::new(sqlstate::INSUFFICIENT_RESOURCES, message)));
                    continue;
                }
                let (generation, reader) = (Arc::clone(&generation), reader.clone());
                let pinned = PointInTime { generation, reader, expires: after(now, pin.keep_ms) };
                self.searches.pins.insert((pin.id.clone(), relation), pinned);
            }
            self.run(token, waiting, Arc::clone(&generation), reader.clone());
        }
    }

    /// Gives a search to the SQL workers, a segment at a time.
    fn run(
        &self,
        token: u64,
        waiting: WaitingSearch,
        generation: Arc<Generation<TextBody>>,
        reader: Reader,
    ) {
        let WaitingSearch { relation, table, request, mut json, deadline, .. } = waiting;
        let searched = Arc::clone(&generation);
        let format = Arc::clone(&self.open.get(&relation).expect("the index is open").format);
        let (clock, done) = (Arc::clone(&self.node.clock), self.done.clone());
        let (mut input, mut search) = (Some((format, generation, reader, request)), None);
        self.node.runtime.submit_turns(Box::new(move || {
            let step = || {
                if let Some((format, generation, reader, request)) = input.take() {
                    search = Some(Search::new(format, generation, (reader, relation), request)?);
                }
                search.as_mut().expect("the search has begun").step(&*clock, deadline)
            };
            let Some(result) = contain("search", step).transpose() else { return true };
            let result = searched.verified(result);

            // A point in time cannot move to the generation that replaces a damaged one.
            let again = searched.damage().and_then(|_| Request::parse(&json).ok());
            let is_new = |request: &Request| {
                request.pin.as_ref().is_none_or(|pin| pin.action == PinAction::Open)
            };
            if let Some(request) = again.filter(is_new) {
                let json = std::mem::take(&mut json);
                let stage = Stage::Generation(searched.at);
                let waiting = WaitingSearch { relation, table, request, json, deadline, stage };
                done.post(JobResult::SearchAgain(token, Box::new(waiting)));
            } else {
                done.post(JobResult::Search(token, result));
            }
            false
        }));
    }
}

fn index_changed_error() -> Error {
    Error::new(sqlstate::UNDEFINED_TABLE, "the index has changed, or no longer exists")
}

fn no_replica(group: GroupId) -> Error {
    Error::new(
        sqlstate::CANNOT_CONNECT_NOW,
        format!("this node has no replica of group {} to search", group.0),
    )
}

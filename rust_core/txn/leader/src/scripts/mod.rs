//! Script commands for the leader of group 2 on node 1, over an in-memory engine. Flows belong to
//! node 1 unless a peer is named.
//!
//! ```text
//! led TERM  lost                          leadership is gained or lost
//! run FLOW [peer=N] [catalog=N] SQL..     an autocommit statement
//! run FLOW in=TXN [level=0|1|2] SQL..     a statement of a transaction, or its COMMIT; with rows=0 the
//!                                         request omits the transaction's earlier writes
//! run FLOW in=TXN ALTER VERSION           a schema change: the table gets a descriptor of this version
//! run FLOW .. of=VERSION SQL..            a statement bound to that version of the table
//! run FLOW in=TXN PREPARE OWNER           its part of a commit across groups, registered by request OWNER in term 1
//! run FLOW in=TXN LOAD KEY|FIRST..LAST ..   a part of a bulk load; its count is 0 if written, 2 if refused
//! run FLOW DECIDE TXN STAMP               the announcement of that commit
//! run FLOW in=TXN HOLD OWNER              like PREPARE, without a vote
//! run FLOW STATUS TXN | DISCARD TXN | RESOLVE TXN STAMP     the other requests about a part
//! run FLOW in=TXN KEY NAME                the transaction takes an idempotency key
//! run FLOW in=TXN [beside=TXN] LOCK KEY [shared] [try]      an advisory lock; the session has another transaction
//! run FLOW in=TXN LEAVE [KEY [shared]]                      the lock is released, or downgraded to shared
//! run FLOW .. held=TXN ..                 a request of a session whose advisory locks TXN holds
//! run .. patience=MS ..                   a request with a lock timeout
//! run .. only=TERM ..                     a write for the leader of that term
//! run FLOW in=TXN ASK TERM                queries the outcome of a commit sent in that term
//! run .. stale=MS ..                      a follower read with this staleness bound
//! end TXN                                 the transaction ends without a commit
//! open R|ready [at=STAMP] [term=TERM]     a barrier of request R opens
//! refuse R not-leader|full|leaving        replication refuses R's proposal or barrier
//! work R                                  a worker runs R's task and reports the result
//! take R  tell R                          the two halves of `work`: run, then report
//! turns R                                 like `work`, and prints the number of worker turns
//! drive R                                 repeats `work` while R has a task
//! commit R  superseded R  unknown R       the outcome of R's entry; a committed one is applied
//! apply R  committed R                    the two halves of `commit`: apply, then report
//! credit FLOW BYTES [peer=N]  cancel FLOW [peer=N]  gone N
//! clock stuck|runs  stamps                the clock stops or runs; requests for timestamps are retried
//! pressure free|large|all                 sets the writes that must wait for compactions, and polls their queue
//! pass MS                                 time passes
//! catalog R [error]                       the barrier for R's catalog has ended
//! schema VERSION                          sets the version in the table's schema key
//! descriptor VERSION                      the newest applied descriptor; 0 drops the table
//! keyless                                 the table loses its primary key; statements need of=99
//! intents BYTES                           the size from which a transaction's writes become intents
//! memory BYTES                            the memory limit of all statements
//! gate                                    the gate opens for session threads, if the leader is ready
//! peek 0 [of=VERSION] SQL..               a session thread tries to answer a read by itself
//! hold                                    prints the number of requests and the memory that they hold
//! locks                                   prints the number of locked keys, and of keys read from storage
//! ```

pub(crate) mod harness;
mod words;

use std::collections::VecDeque;
use std::path::Path;

use self::harness::{KEYLESS, Scene, named, number, scripts_of, table, table_of};
use phantom_base::read_gate::KeyTable;
use phantom_base::sync::Arc;
use phantom_base::{Error, GroupId, LogIndex, Map, Nanos, NodeId, Term, Timestamp, sqlstate};
use phantom_catalog::Table;
use phantom_groups::entry::{BatchBody, Decoded, NewEntry, decode_entry};
use phantom_groups::{Applied, Observer as _};
use phantom_lsm::{Batch, Engine, EngineOptions, Keyspace, WritePressure};
use phantom_memory::{Account, QueryMemory};
use phantom_mvcc::Overlay;
use phantom_mvcc::intents::RECORDS;
use phantom_mvcc::key::{DATA, value_of};
use phantom_raft::Outcome;
use phantom_runtime::real::RealClock;
use phantom_vfs::SimFs;
use words::{fragment, refusal, shown};

use crate::catalog::{Catalog, schema_value};
use crate::intent_records::RecordWatcher;
use crate::leader::work::{Grant, Origin, Reply, Rows, SessionLocks, UncommittedResult};
use crate::leader::{
    ABORTS, Context, Effect, GroupLeader, Input, KEY_SLOTS, LeaseReads, READY, ReadClock, Replica,
    Shared, Task, TaskOutput, Turn, schema_key_in,
};

const GROUP: GroupId = GroupId::ROWS;
const OWN: NodeId = NodeId(1);

struct FakeReplica {
    last: u64,
    is_stuck: bool,
    pressure: WritePressure,
    now: Nanos,
}

impl Replica for FakeReplica {
    fn clock_ms(&mut self) -> u64 {
        self.now() / 1_000_000
    }

    fn next_timestamp(&mut self) -> Option<Timestamp> {
        if self.is_stuck {
            return None;
        }
        self.last += 1;
        Some(Timestamp(self.last))
    }

    fn observe(&mut self, stamp: Timestamp) -> bool {
        self.last = self.last.max(stamp.0);
        true
    }

    fn applied(&self, _: GroupId) -> LogIndex {
        LogIndex(0)
    }

    fn has_shards(&self) -> bool {
        false
    }

    fn is_transferring(&self, _: GroupId) -> bool {
        false
    }

    fn write_pressure(&self, _: GroupId) -> WritePressure {
        self.pressure
    }

    fn leader(&self, _: GroupId) -> NodeId {
        NodeId(2)
    }

    fn now(&self) -> Nanos {
        self.now
    }
}

impl ReadClock for FakeReplica {
    fn wall_ms(&self, cluster_time: Timestamp) -> u64 {
        cluster_time.ms()
    }

    fn last(&self) -> Timestamp {
        Timestamp(self.last)
    }

    fn present(&self) -> Option<Timestamp> {
        (!self.is_stuck).then(|| self.last())
    }
}

pub struct LeaderScene {
    /// A session thread, from the first `gate` on.
    reads: Option<LeaseReads>,
    leader: GroupLeader,
    shared: Shared,
    engine: Arc<Engine>,
    catalog: Catalog,
    replica: FakeReplica,
    effects: VecDeque<Effect>,
    tasks: Map<u64, Task>,
    worked: Map<u64, TaskOutput>,
    entries: Map<u64, NewEntry>,
    index: u64,
    term: u64,
    catalog_version: u64,
    /// The gateways' state of their transactions.
    transactions: Map<u64, Open>,
}

/// The gateway's state of a transaction.
#[derive(Clone, Default)]
struct Open {
    read_ts: Option<Timestamp>,
    overlay: Arc<Overlay>,
    grant: Option<Grant>,
    intents: Vec<u64>,
    /// The flow of its last statement.
    flow: u64,
}

impl Scene for LeaderScene {
    fn new() -> Self {
        let options = EngineOptions::new([0; 16], Arc::new(RealClock::new()));
        let engine = Engine::open(Arc::new(SimFs::new(1)), Path::new("/db"), options);
        let engine = Arc::new(engine.expect("a fresh disk"));

        // A read at a snapshot compares the stored schema key with the catalog.
        let mut batch = Batch::new();
        let (key, row) = (schema_key_in(1, table().oid), schema_value(table().oid, 1));
        batch.put_at(Keyspace(DATA), &key, 1, &value_of(&row));
        let applied = engine.apply(&[batch.bytes()], &[(1, 1)], engine.log().durable());
        applied.expect("the memtable has space");

        let catalog = Catalog::default();
        catalog.show(1, table().oid, Some(table()));
        catalog.show_schema(table().oid, 1);
        let shared = Self::shared(&engine, &catalog, 1 << 20);
        Self {
            reads: None,
            leader: GroupLeader::new(GROUP),
            shared,
            engine,
            catalog,
            replica: FakeReplica {
                last: 10,
                is_stuck: false,
                pressure: WritePressure::Free,
                now: 0,
            },
            effects: VecDeque::new(),
            tasks: Map::new(),
            worked: Map::new(),
            entries: Map::new(),
            index: 0,
            term: 0,
            catalog_version: 1,
            transactions: Map::new(),
        }
    }

    fn run(&mut self, words: &[&str], seen: &mut Vec<String>) {
        match words[0] {
            "clock" => self.replica.is_stuck = words[1] == "stuck",
            "pressure" => self.set_pressure(words[1], seen),
            "memory" => {
                let bytes = number(words, 1) as usize;
                self.shared = Self::shared(&self.engine, &self.catalog, bytes);
            }
            "schema" => {
                let version = number(words, 1) as u32;
                self.catalog.show_schema(table().oid, version);
            }
            "keyless" => {
                self.catalog_version += 1;
                self.catalog.show(self.catalog_version, table().oid, Some(table_of(KEYLESS)));
                self.catalog.show_schema(table().oid, KEYLESS);
            }
            "descriptor" => {
                let version = number(words, 1) as u32;
                let table = (version > 0).then(|| Table { version, ..table() });
                self.catalog_version += 1;
                self.catalog.show(self.catalog_version, harness::table().oid, table);
            }
            "intents" => self.shared.intents_from_bytes = number(words, 1) as usize,
            "apply" => self.apply(number(words, 1)),
            "drive" => self.drive(number(words, 1), seen),
            "take" => {
                let task = self.tasks.remove(&number(words, 1)).expect("it was given");
                self.worked.insert(number(words, 1), ended(task).0);
            }
            "turns" => {
                let request = number(words, 1);
                let (worked, turns) = ended(self.tasks.remove(&request).expect("it was given"));
                seen.push(format!("{turns} turns on a worker"));
                self.step(Input::Worked(request, worked), seen);
            }
            "locks" => {
                let (locks, read) = (self.leader.locked_keys(), self.engine.stats().keys_read);
                seen.push(format!("{locks} keys locked, {read} read"));
            }
            "gate" => {
                let reads =
                    self.reads.get_or_insert_with(|| LeaseReads::new(&mut self.shared).unwrap());
                if let Some(gate) = self.leader.read_gate(Term(self.term)) {
                    gate.open(Timestamp::MAX);
                    reads.add_gate(GROUP, Arc::clone(gate));
                }
            }
            "peek" => seen.push(self.peek(words)),
            "hold" => {
                let account = self.shared.memory.account.as_ref().expect("the scene has one");
                let (held, len) = (account.held(), self.leader.count());
                seen.push(format!("{len} requests hold {held} bytes"));
            }
            _ => {
                let input = self.input(words);
                self.step(input, seen);
            }
        }
    }
}

impl LeaderScene {
    fn shared(engine: &Arc<Engine>, catalog: &Catalog, bytes: usize) -> Shared {
        let memory = QueryMemory::new(bytes, Account::new(bytes));
        let mut shared =
            Shared::new(OWN, Arc::clone(engine), catalog.clone(), Arc::default(), memory);
        shared.keys_in_flight = Some(KeyTable::new(KEY_SLOTS));
        shared
    }

    fn set_pressure(&mut self, name: &str, seen: &mut Vec<String>) {
        let pressure = match name {
            "free" => WritePressure::Free,
            "large" => WritePressure::LargeWait,
            _ => WritePressure::AllWait,
        };
        self.replica.pressure = pressure;
        self.replica.now = self.shared.writes.next_deadline().unwrap_or(self.replica.now);
        for (_, request) in self.shared.writes.poll(self.replica.now, |_| pressure) {
            self.step(Input::WriteAdmitted(request), seen);
        }
        seen.push(format!("{} writes wait", self.shared.writes.waiting()));
    }

    fn peek(&mut self, words: &[&str]) -> String {
        let mut fragment = fragment(Origin { gateway: OWN, flow: 0 }, words, None, None);
        let reads = self.reads.as_mut().expect("`gate` comes first");
        let answer = reads.answer(&mut fragment, &self.replica);
        reads.release();
        let shown = answer.map(|mut found| {
            shown(&Reply::Rows(Rows::Local(found.batches.pop().unwrap_or_default())))
        });
        format!("peek: {}", shown.as_deref().unwrap_or("left to the leader"))
    }

    fn input(&mut self, words: &[&str]) -> Input {
        let request = || match words[1] {
            "ready" => READY,
            "aborts" => ABORTS,
            _ => number(words, 1),
        };
        let origin = || {
            let gateway = named(words, "peer").map_or(OWN, |peer| NodeId(peer as u32));
            Origin { gateway, flow: number(words, 1) }
        };
        match words[0] {
            "led" => {
                self.term = number(words, 1);
                Input::Led(Term(self.term))
            }
            "lost" => Input::Lost,
            "run" => {
                let origin = origin();
                let (txn, held) = (named(words, "in"), self.held(words));
                let open = txn.map(|txn| {
                    let open = self.transactions.entry(txn).or_default();
                    open.flow = origin.flow;
                    open.clone()
                });
                Input::Run(origin, fragment(origin, words, open, held))
            }
            "open" => {
                let at = named(words, "at").unwrap_or(self.replica.last + 1);
                self.replica.last = self.replica.last.max(at);
                let term = named(words, "term").unwrap_or(self.term);
                Input::Open(request(), Timestamp(at), Term(term))
            }
            "refuse" => Input::Refused(request(), refusal(words[2])),
            "work" => {
                let task = self.tasks.remove(&request()).expect("it was given");
                Input::Worked(request(), ended(task).0)
            }
            "tell" => {
                Input::Worked(request(), self.worked.remove(&request()).expect("it was taken"))
            }
            "commit" => {
                self.apply(request());
                Input::Ended(request(), Outcome::Committed)
            }
            "committed" => Input::Ended(request(), Outcome::Committed),
            "superseded" => Input::Ended(request(), Outcome::Superseded),
            "unknown" => Input::Ended(request(), Outcome::Unknown),
            "credit" => Input::Credit(origin(), number(words, 2)),
            "cancel" => Input::Cancel(origin()),
            "gone" => Input::GatewayGone(NodeId(number(words, 1) as u32)),
            "stamps" => Input::TimestampsAvailable,
            "pass" => {
                self.replica.now += number(words, 1) * 1_000_000;
                Input::Time(self.replica.now)
            }
            "end" => Input::End([number(words, 1) as u8; 16]),
            "catalog" => {
                let failed = Error::new(sqlstate::CANNOT_CONNECT_NOW, "group 1 has no leader");
                let result = if words.len() > 2 { Err(failed) } else { Ok(()) };
                Input::CatalogIsNew(request(), result)
            }
            other => panic!("unknown command {other}"),
        }
    }

    /// Applies the entry that a request has proposed.
    fn apply(&mut self, request: u64) {
        let entry = self.entries.remove(&request).expect("it was proposed");
        self.index += 1;
        let needs = self.engine.log().durable();
        let (batch, at) = (batch_of(&entry), [(GROUP.0, self.index)]);
        self.engine.apply(&[batch.ops], &at, needs).expect("the memtable has space");
        let (index, term) = (LogIndex(self.index), Term(self.term));
        let seen_from = phantom_mvcc::intents::visible_from(batch.ops);
        let applied = Applied { gid: GROUP, index, term, batch, seen_from };
        let horizon = Arc::clone(&self.shared.horizon);
        RecordWatcher(horizon, Arc::clone(&self.shared.commits)).applied(&applied);
        self.shared.records.applied(&applied);
    }

    /// The advisory locks of the transaction that the option `held` names.
    fn held(&self, words: &[&str]) -> Option<SessionLocks> {
        let txn = named(words, "held")?;
        let grant = self.transactions.get(&txn)?.grant?;
        Some(SessionLocks { group: GroupId::ROWS, txn: [txn as u8; 16], grant })
    }

    fn drive(&mut self, request: u64, seen: &mut Vec<String>) {
        let mut lines = Vec::new();
        while let Some(task) = self.tasks.remove(&request) {
            self.step(Input::Worked(request, ended(task).0), &mut lines);
        }
        let rows = lines.iter().filter(|line| line.contains("rows")).count();
        let last = lines.last().map_or("nothing", String::as_str);
        seen.push(format!("{} lines, {rows} of rows; the last: {last}", lines.len()));
    }

    fn step(&mut self, input: Input, seen: &mut Vec<String>) {
        let mut context = Context {
            shared: &mut self.shared,
            replica: &mut self.replica,
            effects: &mut self.effects,
        };
        self.leader.step(input, &mut context);
        for effect in std::mem::take(&mut self.effects) {
            // Every scan reports its count, which would only clutter the transcripts.
            if !matches!(effect, Effect::Reply(_, Reply::RowsRead(_))) {
                seen.push(self.perform(effect));
            }
        }
    }

    /// Simulates the gateway recording a statement's result in its transaction.
    fn keep(&mut self, flow: u64, kept: &UncommittedResult) {
        let of_flow = |open: &&mut Open| open.flow == flow;
        let open = self.transactions.values_mut().find(of_flow).expect("it is one's statement");
        open.read_ts = Some(kept.read_ts).filter(|at| *at > Timestamp::MIN);
        open.grant = open.grant.or(kept.grant);
        open.intents.extend(kept.intents.iter().map(|at| at.0));
        for (key, own) in &kept.writes {
            Arc::make_mut(&mut open.overlay).write(key.clone(), own.row.clone(), own.seen);
        }
    }

    fn perform(&mut self, effect: Effect) -> String {
        match effect {
            Effect::Barrier(_, READY) => "barrier ready".to_owned(),
            Effect::Barrier(_, request) => format!("barrier {request}"),
            Effect::Replica(_, request, staleness) => {
                let max_ms = staleness.max_ns.unwrap_or_default() / 1_000_000;
                format!("replica {request}, no older than {max_ms} ms")
            }
            Effect::Propose(_, request, entry) => {
                let ops = phantom_lsm::Ops::new(batch_of(&entry).ops).map(|op| op.expect("whole"));
                let (records, rows): (Vec<_>, Vec<_>) = ops.partition(|op| op.keyspace == RECORDS);
                let (records, rows) = (records.len(), rows.len());
                self.entries.insert(request, entry);
                let request = if request == ABORTS { "aborts".into() } else { request.to_string() };
                match records {
                    0 => format!("propose {request}: {rows} rows"),
                    _ => format!("propose {request}: {rows} rows, {records} records of intents"),
                }
            }
            Effect::Work(_, request, task) => {
                let shown = format!("work {request}: {task:?}");
                self.tasks.insert(request, task);
                shown
            }
            Effect::References(_, request, _) => format!("references {request}"),
            Effect::Catalog(_, request) => format!("catalog {request}"),
            Effect::Resolve(_) => "resolve".to_owned(),
            Effect::Hurry(_) => "hurry".to_owned(),
            Effect::Reply(Origin { gateway, flow }, reply)
            | Effect::ReplyLazily(Origin { gateway, flow }, reply) => {
                if let Reply::Uncommitted(kept) = &reply {
                    self.keep(flow, kept);
                }
                format!("{gateway} flow {flow}: {}", shown(&reply))
            }
        }
    }
}

fn batch_of(entry: &NewEntry) -> BatchBody<'_> {
    match decode_entry(&entry.bytes) {
        Ok(Decoded::Batch(batch)) => batch,
        other => panic!("{other:?} is no batch"),
    }
}

/// Runs a task to its end; returns its result and its number of turns.
fn ended(mut task: Task) -> (TaskOutput, usize) {
    for turns in 1.. {
        match task.turn() {
            Turn::Again(rest) => task = rest,
            Turn::Done(worked) => return (worked, turns),
        }
    }
    unreachable!("it ends")
}

#[test]
fn leader_scripts_produce_their_expected_output() {
    scripts_of::<LeaderScene>(12);
}

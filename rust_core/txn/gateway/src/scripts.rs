//! Script commands for the gateway of node 1; statements are for group 2.
//!
//! ```text
//! leader N                         node N leads the group; 0 means no leader
//! link N  break N                  the link to a peer comes up, or breaks
//! silent N  heard N                peer N stops or resumes responding
//! read S  write S  [in=TXN] [pid=P]   session S starts a SELECT or an UPDATE
//! commit S in=TXN  end TXN         a transaction commits, or ends without a commit
//! from N FLOW rows|finished|failed|need-plan|not-leader [N]     a leader replies
//! taken S BYTES  cancel S  ask S   the session consumes rows, abandons its flow, or requests cancellation
//! pass MS                          time passes, and the gateway checks its deadlines
//! ```

#[path = "../../leader/src/scripts/harness.rs"]
mod harness;

use phantom_base::sync::Arc;
use phantom_base::{Error, GroupId, Map, Nanos, NodeId, Set, Term, Timestamp, sqlstate};
use phantom_leader::work::{
    Call, Finish, Fragment, Level, Query, Reply, Rows, ToLeader, UncommittedResult, Work,
};
use phantom_leader::{unknown_outcome, wire};
use phantom_memory::QueryMemory;
use phantom_types::{Batch, Column, Datum, TypeId};

use self::harness::{Scene, bound, eval, named, number, scripts_of};
use crate::front::FrontId;
use crate::gateway::{
    Context, Effect, FlowEvent, Gateway, Input, Leaders, Owner, Start, TransactionPart,
};

const GROUP: GroupId = GroupId::ROWS;
const OWN: NodeId = NodeId(1);
const MS: Nanos = 1_000_000;

#[derive(Default)]
struct ScriptedLeaders {
    leader: u32,
    linked: Set<NodeId>,
    silent: Set<NodeId>,
}

impl Leaders for ScriptedLeaders {
    fn leader(&self, _: GroupId) -> NodeId {
        NodeId(self.leader)
    }

    fn term(&self, _: GroupId) -> Term {
        Term(self.leader.into())
    }

    fn is_connected(&self, peer: NodeId) -> bool {
        self.linked.contains(&peer)
    }

    fn hears(&self, peer: NodeId, _: Nanos) -> bool {
        !self.silent.contains(&peer)
    }

    fn hlc(&self) -> Timestamp {
        Timestamp(5)
    }

    fn position(&self) -> (u64, Timestamp) {
        (0, Timestamp::MIN)
    }

    fn common_features(&self) -> u64 {
        phantom_groups::features::FEATURES
    }
}

impl ScriptedLeaders {
    fn learn(&mut self, what: &str, node: NodeId) {
        let _ = match what {
            "link" => self.linked.insert(node),
            "silent" => self.silent.insert(node),
            _ => self.silent.remove(&node),
        };
    }
}

pub struct GatewayScene {
    gateway: Gateway,
    known: ScriptedLeaders,
    now: Nanos,
    /// The current statement of each session.
    statements: Map<u64, u64>,
}

impl Scene for GatewayScene {
    fn new() -> Self {
        let (gateway, known) = (
            Gateway::new(OWN, FrontId::default(), QueryMemory::alone(1 << 20)),
            ScriptedLeaders::default(),
        );
        Self { gateway, known, now: 0, statements: Map::new() }
    }

    fn run(&mut self, words: &[&str], seen: &mut Vec<String>) {
        let node = || NodeId(number(words, 1) as u32);
        let input = match words[0] {
            "leader" => return self.known.leader = node().0,
            "link" | "silent" | "heard" => return self.known.learn(words[0], node()),
            "break" => {
                self.known.linked.remove(&node());
                Input::PeerGone(node())
            }
            "read" => self.start(words, "SELECT v FROM t WHERE k = 1"),
            "write" => self.start(words, "UPDATE t SET v = 2 WHERE k = 1"),
            "commit" => self.start(words, "COMMIT"),
            "end" => Input::End([number(words, 1) as u8; 16]),
            "from" => Input::Reply(node(), number(words, 2), reply(words, node() == OWN)),
            "taken" => Input::Consumed(self.owner(number(words, 1)), number(words, 2) as usize),
            "cancel" => Input::Cancel(self.owner(number(words, 1))),
            "ask" => Input::AskToCancel(self.owner(number(words, 1))),
            "pass" => {
                self.now += number(words, 1) * MS;
                Input::Time
            }
            other => panic!("unknown command {other}"),
        };
        self.gateway.step(input, Context { leaders: &self.known, now: self.now });
        while let Some(effect) = self.gateway.next_effect() {
            seen.push(shown(effect));
        }
    }
}

impl GatewayScene {
    fn owner(&self, session: u64) -> Owner {
        Owner::Session(session, self.statements.get(&session).copied().unwrap_or_default())
    }

    fn start(&mut self, words: &[&str], text: &str) -> Input {
        let session = number(words, 1);
        *self.statements.entry(session).or_default() += 1;
        let commits = text == "COMMIT";
        let work = if commits {
            Work::Commit(Vec::new())
        } else {
            let call = Call::Local { planned: bound(text, 1), parameters: Arc::from([]) };
            Work::Query(Box::new(Query::new(call, eval(), true)))
        };
        let part = named(words, "in").map(|txn| TransactionPart {
            txn: [txn as u8; 16],
            level: Level::ReadCommitted,
            read_ts: None,
            intents: Arc::default(),
            finish: if commits { Finish::Commit } else { Finish::Keep },
            overlay: Arc::default(),
            grant: None,
            reads: Vec::new(),
            unlocked_reads: None,
        });
        let owner = self.owner(session);
        let lock_timeout_ms = 0;
        let (catalog_version, pid, held) =
            (1, named(words, "pid").unwrap_or_default() as u32, None);
        let group = GROUP;
        Input::Start(Start {
            owner,
            group,
            catalog_version,
            work,
            part,
            pid,
            session_locks: held,
            lock_timeout_ms,
            staleness: None,
        })
    }
}

/// A leader's reply: by value on this node, encoded from a peer.
fn reply(words: &[&str], is_local: bool) -> Reply {
    match words[3] {
        "rows" if is_local => {
            let mut column = Column::with_capacity(TypeId::INT4, 1);
            column.push(&Datum::Int4(7));
            Reply::Rows(Rows::Local(Batch::new(vec![column], 1)))
        }
        // One row of one int4: no NULLs, then the value.
        "rows" => Reply::Rows(Rows::Remote { count: 1, bytes: vec![0, 7, 0, 0, 0] }),
        "kept" => {
            let writes = Vec::new();
            let read_ts = Timestamp::MIN;
            Reply::Uncommitted(Box::new(UncommittedResult {
                count: 1,
                read_ts,
                writes,
                grant: None,
                intents: Vec::new(),
            }))
        }
        "finished" => Reply::Finished { count: 1, commit: Timestamp(9) },
        "not-committed" => Reply::Finished { count: 0, commit: Timestamp::MIN },
        "unknown" => Reply::Failed(unknown_outcome()),
        "failed" => Reply::Failed(Error::new(sqlstate::UNIQUE_VIOLATION, "taken")),
        "need-plan" => Reply::NeedPlan,
        "not-leader" => {
            let leader = words.get(4).map_or(0, |node| node.parse().expect("a node"));
            Reply::NotLeader(NodeId(leader))
        }
        other => panic!("unknown reply {other}"),
    }
}

fn shown(effect: Effect) -> String {
    match effect {
        Effect::SendLocally(_, message) => format!("here: {}", show_message(&message)),
        Effect::Send(peer, _, bytes) | Effect::SendLazily(peer, bytes) => {
            let message = wire::decode_to_leader(&bytes).expect("a message");
            format!("to {peer}: {}", show_message(&message))
        }
        Effect::Notify(Owner::Session(session, _), event) => {
            format!("tell {session}: {}", show_event(event))
        }
        Effect::Notify(Owner::Releases(pid), _) => format!("the locks of pid {pid} are free"),
        Effect::Notify(Owner::Control(token), event) => {
            format!("tell control {token}: {}", show_event(event))
        }
        Effect::Notify(owner, event) => format!("tell {owner:?}: {}", show_event(event)),
    }
}

fn show_message(message: &ToLeader) -> String {
    match message {
        ToLeader::Run(Fragment { work: Work::Ask(term), flow, txn, .. }) => {
            format!("has transaction {} committed, since term {}? as {flow}", txn[0], term.0)
        }
        ToLeader::Run(fragment) => {
            let Work::Query(query) = &fragment.work else {
                let over = over(fragment);
                return format!(
                    "commit transaction {} as {}{over}",
                    fragment.txn[0], fragment.flow
                );
            };
            let how = match &query.call {
                Call::Local { .. } => "by value",
                Call::Remote { tree: Some(_), .. } => "with its plan",
                Call::Remote { tree: None, .. } => "by its plan's hash",
            };
            format!("run {}, {how}{}", fragment.flow, over(fragment))
        }
        ToLeader::Credit(flow, bytes) => format!("credit {flow}, {bytes} bytes"),
        ToLeader::Hurry(group) => format!("hurry in group {}", group.0),
        ToLeader::Confirm(flow) => format!("confirm as {flow}"),
        ToLeader::Cancel(flow) => format!("cancel {flow}"),
        ToLeader::End(group, txn) => format!("end of transaction {} in group {}", txn[0], group.0),
        ToLeader::Forget(_, txn) => format!("forget transaction {}", txn[0]),
        ToLeader::Undo(_, txn, from) => format!("transaction {} undoes from {from} on", txn[0]),
        ToLeader::Leave(_, txn, locks) => format!("transaction {} leaves {locks:?}", txn[0]),
    }
}

/// Whether the gateway assumes that the leader has a transaction's writes.
fn over(fragment: &Fragment) -> &'static str {
    if fragment.overlay_revision.is_some() { ", over what it has" } else { "" }
}

fn show_event(event: FlowEvent) -> String {
    match event {
        FlowEvent::Rows(rows) => format!("rows {:?}", rows.batch.row(0)),
        FlowEvent::SystemRows(rows) => format!("{} spans", rows.len()),
        FlowEvent::Sequences(sequences) => format!("{} sequences", sequences.allocated.len()),
        FlowEvent::Queued(is_queued) => format!("queued: {is_queued}"),
        FlowEvent::Filling(phase, _) => format!("{phase:?}"),
        FlowEvent::Progress(counts) => {
            format!("{} rows scanned, {} written", counts.scanned, counts.written)
        }
        FlowEvent::RowsRead(count) => format!("{count} rows read"),
        FlowEvent::Finished(count, commit) => format!("finished {count} at {}", commit.0),
        FlowEvent::Shard(reply) => format!("{reply:?}"),
        FlowEvent::Spanned(_)
        | FlowEvent::Paused(..)
        | FlowEvent::Loaded(_)
        | FlowEvent::Snapshot(_) => {
            unreachable!("only spanning jobs report these")
        }
        FlowEvent::Uncommitted(kept) => format!("kept {}", kept.count),
        FlowEvent::Fenced(indexes) => format!("fenced {indexes:?}"),
        FlowEvent::Failed(error) => format!("failed {} {}", error.sqlstate, error.message),
    }
}

#[test]
fn gateway_scripts_produce_their_expected_output() {
    scripts_of::<GatewayScene>(8);
}

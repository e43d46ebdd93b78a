//! Tests of sessions without a node, and of the notifications that their connections get.

use phantom_base::sync::Arc;
use phantom_base::{GroupId, Nanos, NodeId, SeededRandom, Term, Timestamp};
use phantom_distsql::Spans;
use phantom_gateway::commit::Commits;
use phantom_gateway::front::FrontId;
use phantom_gateway::{Gateway, Leaders};
use phantom_leader::catalog::Catalog;
use phantom_leader::commit_records::Records;
use phantom_memory::QueryMemory;
use phantom_runtime::Runtime;
use phantom_runtime::real::RealSpawner;

use super::{Directory, Protocol, SessionId, Sessions, TxnServices};

/// The sessions of a node without session threads.
pub fn only_front(runtime: Arc<Runtime>) -> Sessions {
    let directory = Directory::new(std::slice::from_ref(&runtime), 0);
    Sessions::new(3, FrontId::default(), directory, 100, Catalog::default(), runtime)
}

/// A cluster in which no group has a leader.
struct Nobody;

impl Leaders for Nobody {
    fn leader(&self, _: GroupId) -> NodeId {
        NodeId::NONE
    }

    fn term(&self, _: GroupId) -> Term {
        Term(0)
    }

    fn is_connected(&self, _: NodeId) -> bool {
        false
    }

    fn hears(&self, _: NodeId, _: Nanos) -> bool {
        false
    }

    fn hlc(&self) -> Timestamp {
        Timestamp::MIN
    }

    fn position(&self) -> (u64, Timestamp) {
        (0, Timestamp::MIN)
    }

    fn common_features(&self) -> u64 {
        phantom_groups::features::FEATURES
    }
}

/// A session that has begun, as its connection sees it.
struct Connection {
    sessions: Sessions,
    gateway: Gateway,
    spans: Spans,
    commits: Commits,
    id: SessionId,
}

impl Connection {
    fn new() -> Self {
        let runtime = Runtime::inline(Arc::new(RealSpawner), SeededRandom::new(1));
        let front = FrontId::default();
        let (spans, commits) = (
            Spans::new(front, &runtime, 1 << 20),
            Commits::new(front, Records::new(Arc::default()), true),
        );
        let mut sessions = only_front(Arc::new(runtime));
        let id = sessions.open(Protocol::Pg, "local", 7).expect("there is space");
        let gateway = Gateway::new(NodeId(3), front, QueryMemory::alone(1 << 20));
        let mut connection = Self { sessions, gateway, spans, commits, id };
        connection.say(b"\0\0\0\x29\0\x03\0\0user\0postgres\0database\0postgres\0\0");
        assert!(connection.hears(), "a greeting");
        connection
    }

    fn with<T>(&mut self, what: impl FnOnce(&mut Sessions, &mut TxnServices<'_>) -> T) -> T {
        let Self { sessions, gateway, spans, commits, .. } = self;
        what(
            sessions,
            &mut TxnServices { gateway, spans, commits, leaders: &Nobody, now: 0, wall_us: 0 },
        )
    }

    fn say(&mut self, bytes: &[u8]) {
        let id = self.id;
        let taken = self.with(|sessions, services| sessions.feed(services, id, bytes));
        assert_eq!(taken, bytes.len());
    }

    fn query(&mut self, text: &str) {
        let length = (text.len() as u32 + 5).to_be_bytes();
        self.say(&[b"Q", &length[..], text.as_bytes(), b"\0"].concat());
    }

    /// Takes all output; whether there was any.
    fn hears(&mut self) -> bool {
        let id = self.id;
        self.with(|sessions, services| {
            let take = || {
                let out = sessions.take_out(services.gateway, id, 1 << 20)?;
                if out.goes_on {
                    sessions.go_on(services, id);
                }
                Some(out)
            };
            std::iter::from_fn(take).count() > 0
        })
    }

    /// Runs turns until the node is idle. Returns how often the connection was notified.
    fn served(&mut self) -> usize {
        let mut served = 0;
        loop {
            let moved = self.with(Sessions::turn);
            let told = self.sessions.take_notified().len();
            if !moved && told == 0 {
                return served;
            }
            served += told;
            assert!(told == 0 || self.hears(), "it was served for nothing");
        }
    }
}

#[test]
fn a_connection_is_served_once_for_an_answer_that_comes_later() {
    let mut connection = Connection::new();
    assert_eq!(connection.served(), 0, "the greeting was there when it had spoken");
    for n in 0..100 {
        // This text is not in the plan cache.
        connection.query(&format!("SELECT 1 AS a{n}"));
        assert!(!connection.hears(), "it is being bound");
        assert_eq!(connection.served(), 1);
    }
}

#[test]
fn texts_that_differ_in_their_values_are_bound_once() {
    let mut connection = Connection::new();
    connection.query("SELECT 0, 'none'");
    assert_eq!(connection.served(), 1);
    for n in 1..100 {
        connection.query(&format!("SELECT {n}, 'number {n}'"));
        assert!(connection.hears(), "its like was bound before");
    }
    connection.query("SELECT 99999999999, 'too many'");
    assert!(!connection.hears(), "a value of another type is another statement");
}

#[test]
fn a_connection_is_not_served_again_for_an_answer_that_it_has() {
    let mut connection = Connection::new();
    connection.query("SELECT 1");
    assert_eq!(connection.served(), 1);
    for _ in 0..100 {
        connection.query("SELECT 1");
        assert!(connection.hears(), "it was bound before");
        assert_eq!(connection.served(), 0);
    }
}

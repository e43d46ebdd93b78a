//! A stand-in for `phantomdb/control/transactions`: the commit coordinator and the deadlock
//! detector.

use minicbor::Decoder;
use phantom_base::{GroupId, Map, Nanos, Set};
use phantom_reactor::traffic::{Command, Event};
use phantom_sim::MS;

use crate::schema::Value;

/// Tokens of tests lie below this one.
const FIRST_TOKEN: u64 = 1 << 40;
/// A collection of lock waits that takes longer is given up.
const COLLECT_NS: Nanos = 2_000 * MS;

/// An action, and the groups that it is sent to.
pub type Action = (&'static str, Vec<u64>);

/// The known state of one commit: `State` in `coordinator.py`.
#[derive(Default)]
struct Commit {
    participants: Set<u64>,
    waiting: Set<u64>,
    voted: Set<u64>,
    finished: Set<u64>,
    is_committed: bool,
    has_veto: bool,
    is_answered: bool,
}

impl Commit {
    fn step(&mut self, origin: &str, is_strict: bool, replies: &[(u64, &str)]) -> Vec<Action> {
        for (group, reply) in replies {
            self.waiting.remove(group);
            match *reply {
                "prepared" => self.voted.extend([group]),
                "committed" | "never" => self.finished.extend([group]),
                other => assert_eq!(other, "lost"),
            }
            self.is_committed |= *reply == "committed" || self.voted == self.participants;
            self.has_veto |= *reply == "never";
        }
        let mut commands = Vec::new();
        let mut targets = &self.participants - &self.finished;
        let is_closed = targets.is_empty();
        let may_answer = if self.is_committed { is_closed || !is_strict } else { self.has_veto };
        if may_answer && !std::mem::replace(&mut self.is_answered, true) {
            commands.push(("answer", Vec::new()));
        }
        if is_closed {
            if self.is_committed && origin != "prepared" {
                commands.push(("forget", Vec::new()));
            }
            commands.push(("close", Vec::new()));
            return commands;
        }
        let action = if self.is_committed {
            if is_strict && targets.contains(&GroupId::ROWS.0) {
                targets = [GroupId::ROWS.0].into();
            }
            "commit"
        } else if self.has_veto {
            "abort"
        } else {
            targets = &targets - &self.voted;
            "status"
        };
        let targets = &targets - &self.waiting;
        self.waiting.extend(&targets);
        commands.push((action, targets.into_iter().collect()));
        commands
    }
}

/// A request that waits for locks of other sessions.
struct Wait {
    /// The request's group, transaction and number.
    name: (u64, [u8; 16], u64),
    pid: u32,
    wants_table: bool,
    blockers: Vec<u32>,
}

/// A collection of lock waits in flight.
struct Collection {
    token: u64,
    expires: Nanos,
    /// The result of the first collection, if this is the second.
    earlier: Option<Vec<Wait>>,
}

/// One node's coordinator and detector.
#[derive(Default)]
pub struct Transactions {
    open: Map<u64, Commit>,
    collection: Option<Collection>,
    tokens: u64,
    /// The commands that have not been passed to the core yet.
    pub commands: Vec<Command>,
}

impl Transactions {
    /// Handles an event, if it is about transactions.
    pub fn on_event(&mut self, now: Nanos, event: &Event) {
        match event {
            Event::Core(event) => {
                let event = Value(event);
                match event.field("kind").read() {
                    "CommitReplies" => self.on_replies(event),
                    "CommitsResolved" => {
                        let last: [Action; 2] = [("forget", Vec::new()), ("close", Vec::new())];
                        let commands = minicbor::to_vec(last).unwrap();
                        self.commands
                            .push(Command::Commit(event.field("numbers").read(), commands));
                    }
                    "CommitExpired" => drop(self.open.remove(&event.field("number").read::<u64>())),
                    "LongLockWait"
                        if self
                            .collection
                            .as_ref()
                            .is_none_or(|collection| collection.expires <= now) =>
                    {
                        self.collect(now, None);
                    }
                    _ => {}
                }
            }
            Event::Ended(token, outcome) => {
                let Some(done) = self.collection.take_if(|collection| collection.token == *token)
                else {
                    return;
                };
                match (done.earlier, read_waits(outcome)) {
                    (None, waits) => self.collect(now, Some(waits)),
                    (Some(earlier), waits) => self.break_cycles(&earlier, waits),
                }
            }
            _ => {}
        }
    }

    fn on_replies(&mut self, event: Value<'_>) {
        let number: u64 = event.field("number").read();
        let origin: &str = event.field("origin").read();
        let is_strict = event.field("is_strict").read();
        let participants: Set<u64> = event.field("participants").read();
        let replies: Vec<(u64, &str)> = event.field("replies").read();
        let commit = self.open.entry(number).or_insert_with(|| {
            let is_clients = origin == "client";
            let waiting = if is_clients { participants.clone() } else { Set::new() };
            Commit { participants, waiting, is_answered: !is_clients, ..Commit::default() }
        });
        self.commands.push(commit_command(number, &commit.step(origin, is_strict, &replies)));
        if commit.finished == commit.participants {
            self.open.remove(&number);
        }
    }

    fn token(&mut self) -> u64 {
        self.tokens += 1;
        FIRST_TOKEN + self.tokens
    }

    fn collect(&mut self, now: Nanos, earlier: Option<Vec<Wait>>) {
        let token = self.token();
        self.collection = Some(Collection { token, expires: now + COLLECT_NS, earlier });
        self.commands.push(Command::LockWaits(token));
    }

    /// Fails the youngest transaction of each cycle that is in both collections.
    fn break_cycles(&mut self, earlier: &[Wait], mut waits: Vec<Wait>) {
        for wait in &mut waits {
            let before = earlier.iter().find(|earlier_wait| earlier_wait.name == wait.name);
            wait.blockers.retain(|pid| {
                before.is_some_and(|earlier_wait| earlier_wait.blockers.contains(pid))
            });
        }
        loop {
            let inside = waits.iter().filter(|wait| is_in_cycle(wait, &waits));
            let Some(victim) = inside.max_by_key(|wait| (!wait.wants_table, wait.name.1)) else {
                return;
            };
            let ((group, txn, request), pid) = (victim.name, victim.pid);
            let token = self.token();
            self.commands.push(Command::BreakDeadlock(token, GroupId(group), txn, request));
            waits.retain(|wait| wait.pid != pid);
        }
    }
}

/// The `Command` that gives the core commands for a commit.
pub fn commit_command(number: u64, commands: &[Action]) -> Command {
    Command::Commit(vec![number], minicbor::to_vec(commands).unwrap())
}

fn is_in_cycle(wait: &Wait, waits: &[Wait]) -> bool {
    let (mut seen, mut next) = (Set::new(), wait.blockers.clone());
    while let Some(pid) = next.pop() {
        if seen.insert(pid) {
            next.extend(
                waits.iter().filter(|wait| wait.pid == pid).flat_map(|wait| &wait.blockers),
            );
        }
    }
    seen.contains(&wait.pid)
}

/// The waits of a collection; none if it has failed.
fn read_waits(outcome: &[u8]) -> Vec<Wait> {
    let mut input = Decoder::new(outcome);
    input.array().unwrap();
    let count = if input.bool().unwrap() { input.array().unwrap().unwrap() } else { 0 };
    let wait = |_| {
        input.array().unwrap();
        let (group, request) = (input.u64().unwrap(), input.u64().unwrap());
        Wait {
            name: (group, input.bytes().unwrap().try_into().unwrap(), request),
            pid: input.u32().unwrap(),
            wants_table: input.bool().unwrap(),
            blockers: input.decode().unwrap(),
        }
    };
    (0..count).map(wait).collect()
}

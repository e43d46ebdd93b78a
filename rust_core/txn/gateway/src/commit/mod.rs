//! Commits across groups, as far as Rust takes part: it sends the Prepare requests, which carry
//! rows, collects the replies, and carries out the commands that the ledger permits.
//!
//! The decisions are made by `phantomdb/control/transactions/coordinator.py`, for commits of this
//! node's clients and for the recovery of others. Python sees groups and the kinds of their
//! replies.
//!
//! No client and no lock waits for Python. If a commit is not strict and every Prepare is answered
//! with a vote, it is *announced* at the last one: the client is answered, and the participants get
//! the timestamp. Announced commits that all participants have resolved are reported in batches.
//!
//! ```text
//! event     ["commit", number, origin, is strict, [participant..], [[group, reply]..]]
//!           ["commits_resolved", [number..]]
//!           ["commit_expired", number]
//! commands  [[command, [group..]]..]     status, commit, abort, forget, answer, close
//! ```
//!
//! `ledger` holds the evidence about one transaction, and `forgets` repeats lost requests to drop its
//! outcomes. `held` has the rounds of clients' prepared transactions.

mod forgets;
mod held;
mod ledger;

use std::collections::VecDeque;

use phantom_base::cbor::{self, Read, named};
use phantom_base::{Error, GroupId, Map, Nanos, Set, Timestamp, mark, sqlstate};
use phantom_groups::entry::TxnId;
use phantom_leader::commit_records::Records;
use phantom_leader::work::{PartState, Resolution, ShardReply, ShardWork, Work};
use phantom_memory::Share;
use serde::Serialize;

use self::forgets::Forgets;
use self::ledger::{Ledger, OUTCOME_KEPT_MS};
use crate::front::FrontId;
use crate::gateway::{Context, FlowEvent, Gateway, Input, Owner, Start};

/// A commit stays open for this long. Then its client gets the outcome as far as it is known, and
/// recovery takes over.
const OPEN_NS: Nanos = 10_000_000_000;
/// A lost reply is reported after this delay, which paces the retries.
const RETRY_NS: Nanos = 20_000_000;
/// Replies that have no waiter are reported with the next event, or after this long.
const IDLE_REPORT_NS: Nanos = 5_000_000;
/// Announced commits that are resolved are reported together, after this long.
const BATCH_NS: Nanos = 50_000_000;
/// A prepared part is recovered once its vote is this old, in milliseconds.
const RECOVER_AFTER_MS: u64 = 1_000;
/// The time between two searches for records to recover.
const SEARCH_EVERY_NS: Nanos = 250_000_000;
/// No recovery begins while this many are under way.
const RECOVERIES_MAX: usize = 1_024;

/// An event for the control plane (`phantomdb/core/events.py`).
#[derive(Serialize)]
#[serde(tag = "kind")]
enum CommitEvent {
    CommitReplies {
        number: u64,
        origin: &'static str,
        is_strict: bool,
        participants: Vec<GroupId>,
        replies: Vec<(GroupId, &'static str)>,
    },
    CommitsResolved {
        numbers: Vec<u64>,
    },
    CommitExpired {
        number: u64,
    },
}

/// Whether an encoded event is a report of commits, which the control plane handles without the node's status.
pub fn is_report(event: &[u8]) -> bool {
    // The kind is an event's first field.
    let mut head = minicbor::Decoder::new(event);
    let kind = head.map().and_then(|_| head.skip()).and_then(|()| head.str());
    matches!(kind, Ok("CommitReplies" | "CommitsResolved"))
}

/// A transaction to commit in several groups.
pub struct Commit {
    /// The session that waits for the outcome.
    pub client: Owner,
    /// The transaction.
    pub txn: TxnId,
    /// A Prepare request for each participant.
    pub prepares: Vec<Start>,
    /// Whether the catalog's group is resolved first, and the client answered last.
    pub is_strict: bool,
    /// The memory of the transaction's rows.
    pub memory: Share,
}

/// The session that waits for a commit's outcome.
struct Client {
    owner: Owner,
    /// Whether it is answered as soon as no Prepare is in flight.
    is_answer_due: bool,
}

impl Client {
    fn new(owner: Owner) -> Self {
        Self { owner, is_answer_due: false }
    }
}

/// One commit that is being coordinated or recovered.
struct OpenCommit {
    txn: TxnId,
    ledger: Ledger,
    /// The reason for opening the commit: `client`, `prepared` or `outcome`.
    origin: &'static str,
    is_strict: bool,
    /// Whether the commit's parts are only to be held, for a client's PREPARE TRANSACTION.
    is_hold: bool,
    client: Option<Client>,
    /// The groups with a request in flight, and whether that is their Prepare.
    in_flight: Map<GroupId, bool>,
    /// Replies that the coordinator has not seen.
    unreported: Vec<(GroupId, &'static str)>,
    /// Whether every reply has been the expected one, so that the coordinator has seen none.
    is_undisturbed: bool,
    /// The first participant's reason to refuse.
    refusal: Option<Error>,
    expires: Nanos,
    memory: Share,
}

/// Counters for `/metrics`.
#[derive(Clone, Copy, Debug, Default)]
pub struct Counts {
    /// Transactions of this node's clients that committed in several groups.
    pub commits: u64,
    /// Prepared transactions whose recovery began here.
    pub recoveries: u64,
}

/// All commits across groups that a front coordinates. The node's first front also recovers those of others.
pub struct Commits {
    front: FrontId,
    records: Records,
    /// Whether undisturbed commits are announced. Otherwise each step waits for the coordinator.
    announces: bool,
    open: Map<u64, OpenCommit>,
    next: u64,
    /// When commits are reported to the coordinator.
    due: Set<(Nanos, u64)>,
    /// The numbers of resolved commits that are not reported yet, and the time at which their report is due.
    resolved: (Vec<u64>, Nanos),
    /// Like `resolved`, for announced commits.
    batch: (Vec<u64>, Nanos),
    forgets: Forgets,
    next_search: Nanos,
    answers: VecDeque<(Owner, FlowEvent)>,
    events: Vec<Vec<u8>>,
    counts: Counts,
}

impl Commits {
    /// Creates the state with no open commits.
    pub fn new(front: FrontId, records: Records, announces: bool) -> Self {
        Self {
            front,
            announces,
            records,
            open: Map::new(),
            next: front.number(1),
            due: Set::new(),
            resolved: (Vec::new(), 0),
            batch: (Vec::new(), 0),
            forgets: Forgets::default(),
            next_search: 0,
            answers: VecDeque::new(),
            events: Vec::new(),
            counts: Counts::default(),
        }
    }

    /// The records that this node has applied.
    pub fn records(&self) -> &Records {
        &self.records
    }

    /// The counters.
    pub fn counts(&self) -> Counts {
        self.counts
    }

    /// The next answer for a client.
    #[inline]
    pub fn next_answer(&mut self) -> Option<(Owner, FlowEvent)> {
        self.answers.pop_front()
    }

    /// Whether an answer waits.
    #[inline]
    pub fn has_answers(&self) -> bool {
        !self.answers.is_empty()
    }

    /// Takes the events for the control plane.
    #[inline]
    pub fn take_events(&mut self) -> Vec<Vec<u8>> {
        std::mem::take(&mut self.events)
    }

    /// Whether a client waits for the outcome of a commit.
    pub fn has_client(&self, client: Owner) -> bool {
        self.open.values().flat_map(|open| &open.client).any(|waiter| waiter.owner == client)
            || self.answers.iter().any(|(owner, _)| *owner == client)
    }

    /// Answers a client at once if its outcome is known, and only Prepares in flight delay the answer.
    /// Returns whether it did.
    pub fn hurry_answer(&mut self, client: Owner) -> bool {
        let is_due = |waiter: &Client| waiter.owner == client && waiter.is_answer_due;
        let found = self.open.iter().find(|(_, open)| open.client.as_ref().is_some_and(is_due));
        let Some((&number, _)) = found else { return false };
        self.answer(number);
        true
    }

    /// Sends the Prepare requests of a transaction.
    pub fn begin(&mut self, commit: Commit, gateway: &mut Gateway, context: Context<'_>) {
        let Commit { client, txn, prepares, is_strict, memory } = commit;
        let groups: Vec<GroupId> = prepares.iter().map(|start| start.group).collect();
        let ledger = Ledger::new(&groups, Some(context.leaders.hlc()));
        let number = self.add(OpenCommit {
            is_strict,
            is_hold: prepares
                .iter()
                .filter_map(|start| start.work.as_prepare())
                .any(|prepare| prepare.is_held),
            client: Some(Client::new(client)),
            in_flight: groups.iter().map(|group| (*group, true)).collect(),
            is_undisturbed: !is_strict && self.announces,
            memory,
            ..OpenCommit::new(txn, ledger, "client", context.now)
        });
        for start in prepares {
            let owner = Owner::Commit(number, start.group);
            gateway.step(Input::Start(Start { owner, ..start }), context);
        }
    }

    fn add(&mut self, open: OpenCommit) -> u64 {
        let number = self.front.take(&mut self.next);
        self.open.insert(number, open);
        number
    }

    /// Takes a participant's reply. Replies that decide nothing are reported together, with the last.
    pub fn reply(
        &mut self,
        (number, group): (u64, GroupId),
        result: FlowEvent,
        gateway: &mut Gateway,
        context: Context<'_>,
    ) {
        let now = context.now;
        let Some(open) = self.open.get_mut(&number) else { return };
        let was_prepare = open.in_flight.remove(&group) == Some(true);
        if open.is_hold {
            return self.on_hold_reply(number, result, gateway, context);
        }
        let was_decided = open.is_decided();

        // Record the participant's state in the ledger.
        let reply = match result {
            FlowEvent::Shard(ShardReply::Part(state)) => {
                open.ledger.note(group, state);
                match state {
                    PartState::Prepared(_) => "prepared",
                    PartState::Committed(_) => "committed",
                    PartState::Never(_) => "never",
                    PartState::Held => "lost",
                }
            }
            FlowEvent::Failed(error)
                if was_prepare && error.sqlstate != sqlstate::STATEMENT_COMPLETION_UNKNOWN =>
            {
                open.ledger.note_refusal(group);
                open.refusal.get_or_insert(error);
                "never"
            }
            _ => "lost",
        };
        open.unreported.push((group, reply));
        open.is_undisturbed &= reply == if was_prepare { "prepared" } else { "committed" };

        // An undisturbed commit proceeds here. Any other is reported to the coordinator in Python.
        if open.is_undisturbed {
            if open.in_flight.is_empty() {
                self.advance_undisturbed(number, gateway, context);
            }
        } else if reply == "lost" {
            mark!("a_participants_reply_was_lost");
            self.due.insert((now + RETRY_NS, number));
        } else if open.client.is_none() && open.ledger.is_finished() {
            if self.resolved.0.is_empty() {
                self.resolved.1 = now + IDLE_REPORT_NS;
            }
            self.resolved.0.push(number);
        } else if open.in_flight.is_empty()
            || !was_decided && open.is_decided()
            || open.is_aborting()
        {
            self.due.insert((now, number));
            // The last vote is the commit, so the client need not wait for the coordinator.
            if !open.is_strict && open.ledger.commit_timestamp().is_some() {
                self.answer(number);
            }
        }
        self.answer_if_due(number);
    }

    /// Answers the client if the coordinator has asked for that, and every part has voted or refused. A
    /// client that is told of an abort expects its locks to be free, and NOWAIT waits only for a part with a vote.
    fn answer_if_due(&mut self, number: u64) {
        let is_due = |open: &OpenCommit| {
            open.client.as_ref().is_some_and(|client| client.is_answer_due)
                && !open.in_flight.values().any(|is_prepare| *is_prepare)
        };
        if self.open.get(&number).is_some_and(is_due) {
            self.answer(number);
        }
    }

    /// Announces a commit that has all its votes, or adds it to the batch once it is resolved.
    fn advance_undisturbed(&mut self, number: u64, gateway: &mut Gateway, context: Context<'_>) {
        let open = self.open.get_mut(&number).expect("the entry is open");
        if open.ledger.is_finished() {
            if self.batch.0.is_empty() {
                self.batch.1 = context.now + BATCH_NS;
            }
            return self.batch.0.push(number);
        }
        let commit = open.ledger.commit_timestamp().expect("every participant has voted");
        // If a reply is unexpected, the coordinator treats it as the reply to a Prepare.
        open.unreported.clear();
        open.memory.release();
        for group in open.ledger.participants().collect::<Vec<_>>() {
            open.send((number, group), Resolution::Decided(commit), gateway, context);
        }
        self.answer(number);
    }

    /// Carries out the coordinator's commands for each of some commits, as far as their ledgers
    /// permit them.
    ///
    /// # Errors
    /// Fails if the commands do not decode.
    pub fn command(
        &mut self,
        numbers: &[u64],
        commands: &[u8],
        gateway: &mut Gateway,
        context: Context<'_>,
    ) -> Read<()> {
        let commands: Vec<_> = cbor::decode(commands)?;
        for number in numbers {
            self.perform(*number, &commands, gateway, context);
        }
        Ok(())
    }

    fn perform(
        &mut self,
        number: u64,
        commands: &[(String, Vec<GroupId>)],
        gateway: &mut Gateway,
        context: Context<'_>,
    ) {
        for (command, groups) in commands {
            let Some(open) = self.open.get_mut(&number) else { break };
            let resolution = match command.as_str() {
                "status" => Some(Resolution::Status),
                "commit" => open.ledger.commit_timestamp().map(Resolution::Commit),
                "abort" => open.ledger.may_abort().then_some(Resolution::Abort),
                "forget" if open.ledger.may_forget(context.leaders.hlc()) => {
                    for group in open.ledger.participants() {
                        self.forgets.send((group, open.txn), gateway, context);
                    }
                    None
                }
                "answer" => {
                    if let Some(client) = &mut open.client {
                        client.is_answer_due = true;
                    }
                    self.answer_if_due(number);
                    continue;
                }
                "close" => {
                    self.close(number, gateway, context);
                    continue;
                }
                _ => None,
            };
            let Some(resolution) = resolution else { continue };
            for group in groups {
                open.send((number, *group), resolution, gateway, context);
            }
        }
    }

    /// Answers the client with the outcome that the ledger proves, regardless of the coordinator's.
    fn answer(&mut self, number: u64) {
        let Some(open) = self.open.get_mut(&number) else { return };
        let Some(client) = open.client.take() else { return };
        let result = match open.ledger.commit_timestamp() {
            Some(commit) => {
                self.counts.commits += u64::from(open.ledger.participants().count() > 1);
                FlowEvent::Finished(0, commit)
            }
            None if open.is_hold && open.refusal.is_none() && open.in_flight.is_empty() => {
                FlowEvent::Finished(0, Timestamp::MIN)
            }
            None if open.origin != "client" && open.ledger.is_finished() => {
                FlowEvent::Finished(0, Timestamp::MIN)
            }
            None if open.is_hold || open.ledger.is_aborted() => {
                FlowEvent::Failed(open.refusal.take().unwrap_or_else(never_prepared))
            }
            None => FlowEvent::Failed(in_doubt()),
        };
        self.answers.push_back((client.owner, result));
    }

    fn close(&mut self, number: u64, gateway: &mut Gateway, context: Context<'_>) {
        self.answer(number);
        let Some(open) = self.open.remove(&number) else { return };
        for group in open.in_flight.into_keys() {
            gateway.step(Input::Cancel(Owner::Commit(number, group)), context);
        }
    }

    /// Reports replies, ends commits that have been open for too long, and begins recoveries.
    pub fn poll(&mut self, gateway: &mut Gateway, context: Context<'_>) {
        let now = context.now;

        // Report the replies that are due to the coordinator.
        if now >= self.resolved.1 || self.due.first().is_some_and(|(at, _)| *at <= now) {
            self.due.extend(self.resolved.0.drain(..).map(|number| (now, number)));
        }
        while let Some((_, number)) = self.due.first().copied().filter(|(at, _)| *at <= now) {
            self.due.pop_first();
            if let Some(open) =
                self.open.get_mut(&number).filter(|open| !open.unreported.is_empty())
            {
                self.events.push(open.report(number));
            }
        }

        // Report finished commits in batches.
        if now >= self.batch.1 && !self.batch.0.is_empty() {
            let numbers = std::mem::take(&mut self.batch.0);
            self.events.push(named::encode(&CommitEvent::CommitsResolved { numbers }));
        }
        // Commits expire in the order of their numbers.
        while let Some((&number, open)) = self.open.first_key_value()
            && open.expires <= now
        {
            mark!("a_commit_is_left_to_recovery");
            self.close(number, gateway, context);
            self.events.push(named::encode(&CommitEvent::CommitExpired { number }));
        }

        // Periodically look for records that no coordinator is handling.
        if now >= self.next_search {
            self.next_search = now + SEARCH_EVERY_NS;
            self.forgets.check(&self.records, gateway, context);
            if self.recovers() {
                self.recover(gateway, context);
            }
        }
    }

    /// Whether this front recovers the commits of others. Only the node's first front does.
    fn recovers(&self) -> bool {
        self.front.index() == 0
    }

    /// Opens a commit for each old record of a group that this node leads.
    fn recover(&mut self, gateway: &Gateway, context: Context<'_>) {
        // Find the overdue records in the groups that this node leads.
        let now = context.leaders.hlc();
        let old = self.records.select(|group, record| {
            let age_ms = if record.part.is_some() { RECOVER_AFTER_MS } else { OUTCOME_KEPT_MS };
            now.ms() >= record.timestamp.ms() + age_ms
                && !record.is_held()
                && context.leaders.leader(group) == gateway.node()
        });

        // Start a bounded number of recoveries, one for each transaction.
        let mut open_txns: Set<TxnId> = self.open.values().map(|open| open.txn).collect();
        let under_way = self.open.values().filter(|open| open.origin != "client").count();
        let new = old.into_iter().filter(|(txn, _)| open_txns.insert(*txn));
        for (txn, record) in new.take(RECOVERIES_MAX.saturating_sub(under_way)) {
            let origin = if record.part.is_some() { "prepared" } else { "outcome" };
            if record.part.is_some() {
                mark!("a_prepared_part_is_recovered");
                self.counts.recoveries += 1;
            }
            let ledger = Ledger::new(&record.participants, None);
            let mut open =
                OpenCommit { is_strict: true, ..OpenCommit::new(txn, ledger, origin, context.now) };
            self.events.push(open.report(self.next));
            self.add(open);
        }
    }

    /// The next time at which `poll` has work.
    pub fn next_deadline(&self) -> Option<Nanos> {
        let due = self.due.first().map(|(at, _)| *at);
        let expires = self.open.first_key_value().map(|(_, open)| open.expires);
        let is_tidy = (!self.recovers() || self.records.is_empty()) && self.forgets.is_empty();
        let search = (!is_tidy).then_some(self.next_search);
        let [resolved, batch] =
            [&self.resolved, &self.batch].map(|(numbers, at)| numbers.first().map(|_| *at));
        [due, expires, search, resolved, batch].into_iter().flatten().min()
    }
}

impl OpenCommit {
    fn new(txn: TxnId, ledger: Ledger, origin: &'static str, now: Nanos) -> Self {
        Self {
            txn,
            ledger,
            origin,
            is_strict: false,
            is_hold: false,
            client: None,
            in_flight: Map::new(),
            unreported: Vec::new(),
            is_undisturbed: false,
            refusal: None,
            expires: now + OPEN_NS,
            memory: Share::default(),
        }
    }

    /// Sends a request to a participant, unless one is in flight.
    fn send(
        &mut self,
        (number, group): (u64, GroupId),
        resolution: Resolution,
        gateway: &mut Gateway,
        context: Context<'_>,
    ) {
        if self.ledger.has(group) && !self.in_flight.contains_key(&group) {
            self.in_flight.insert(group, false);
            let work = Work::Shard(ShardWork::Resolve(self.txn, resolution));
            let start = Start::new(Owner::Commit(number, group), group, work);
            gateway.step(Input::Start(start), context);
        }
    }

    fn is_decided(&self) -> bool {
        self.ledger.commit_timestamp().is_some() || self.ledger.may_abort()
    }

    /// Whether a late vote holds locks that can be released at once.
    fn is_aborting(&self) -> bool {
        self.ledger.may_abort() && self.unreported.iter().any(|(_, reply)| *reply == "prepared")
    }

    fn report(&mut self, number: u64) -> Vec<u8> {
        named::encode(&CommitEvent::CommitReplies {
            number,
            origin: self.origin,
            is_strict: self.is_strict,
            participants: self.ledger.participants().collect(),
            replies: std::mem::take(&mut self.unreported),
        })
    }
}

fn never_prepared() -> Error {
    let message = "could not serialize access: a shard lost its leader during the commit";
    Error::new(sqlstate::SERIALIZATION_FAILURE, message)
        .with_hint("Nothing was committed; the transaction might succeed if retried.")
}

fn in_doubt() -> Error {
    let message = "the outcome of the transaction is unknown: a shard did not answer its commit";
    Error::new(sqlstate::STATEMENT_COMPLETION_UNKNOWN, message)
        .with_detail("It commits on all shards or on none, once each of them has a leader.")
        .with_hint("Check whether it took effect before you retry it, or use an idempotency key.")
}

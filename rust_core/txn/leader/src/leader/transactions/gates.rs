//! Gates, at which new writers of a distributed table queue behind a schema change or LOCK TABLE.
//!
//! In one group, the lock table gives that order by itself. Across groups it would deadlock: a writer that
//! holds the table in one shard must still get it in the others. So a change first closes the table's gate in
//! every group, and takes the locks only once all are free (`span::tables`).
//!
//! - A gate admits the transactions that began before all gates were closed. They include every holder, and
//!   their number is finite.
//! - A gate is a lock on a key beside the schema key. It therefore ends with its transaction or savepoint, and
//!   waits for it take part in deadlock detection.
//! - Gates only order requests. The locks on schema keys exclude them.

use phantom_base::{Map, Set, Timestamp, mark};
use phantom_mvcc::{LockOutcome, LockTable, Mode, Owner, RequestId};

use super::began;
use super::locks::lost_locks;
use super::schema::schema_key_in;
use crate::leader::active::{Active, Blocker, Job, Stage};
use crate::leader::commit::guard_of_statement;
use crate::leader::shards::guard_key;
use crate::leader::work::{Advisory, AdvisoryAsk, ShardWork, TableLocks, TableStep, Verdict};
use crate::leader::{Context, GroupLeader};

struct Gate {
    /// The gate is closed while this owner holds its key.
    owner: Owner,
    /// Transactions that began up to this timestamp pass.
    admits_upto: Timestamp,
}

/// The gates of a group, by schema key.
#[derive(Default)]
pub(in crate::leader) struct Gates(Map<Vec<u8>, Gate>);

fn gate_key(schema_key: &[u8]) -> Vec<u8> {
    [schema_key, &[1]].concat()
}

impl TableLocks {
    /// The locks that the step takes and keeps.
    pub(in crate::leader) fn wanted(&self) -> Vec<(Vec<u8>, Mode)> {
        let lock = |key: &Vec<u8>| match self.step {
            TableStep::Try => Some((key.clone(), self.mode)),
            TableStep::Close => Some((gate_key(key), Mode::Update)),
            TableStep::Drain(_) => None,
        };
        self.keys.iter().filter_map(lock).collect()
    }
}

/// The schema keys that a job is going to lock, unless it is a commit or changes the tables.
fn wanted_tables(job: &Job, set: u32) -> Vec<Vec<u8>> {
    let takes_locks = match job {
        Job::Blocked(_, Blocker::Schema(key))
        | Job::Advisory(Advisory { ask: AdvisoryAsk::Take { key, .. }, .. }) => {
            return vec![key.clone()];
        }
        Job::Point(job) => job.takes_locks(),
        Job::Steps(job) => job.planned().takes_locks(),
        job => matches!(job, Job::Shard(ShardWork::Apply(..))),
    };
    let tables = job.bound_tables().into_iter().filter(|_| takes_locks);
    tables.map(|table| schema_key_in(set, table.oid)).collect()
}

impl Gates {
    /// The schema keys of the tables whose gates are closed to a request.
    pub(in crate::leader) fn closed_to(
        &self,
        active: &Active,
        lock_table: &LockTable,
    ) -> impl Iterator<Item = &Vec<u8>> {
        let scope = &active.scope;
        let closed = self.0.iter().filter(move |(key, gate)| {
            gate.owner != scope.owner
                && began(scope.txn) > gate.admits_upto
                && lock_table.holds(gate.owner, &gate_key(key), Mode::Update)
                && !lock_table.holds(scope.owner, key, Mode::KeyShare)
        });
        closed.map(|(key, _)| key)
    }
}

impl GroupLeader {
    /// Takes one step of locking tables in several groups.
    pub(in crate::leader) fn lock_tables(
        &mut self,
        context: &mut Context<'_>,
        request: RequestId,
        locks: &TableLocks,
    ) {
        let owner = self.active[request].scope.owner;
        let taken = locks.keys.iter().find(|key| self.lock_table.is_taken(owner, key, locks.mode));

        // A prepared reader would stop the write of the schema keys later, while all writers wait.
        let written = locks.keys.iter().filter(|_| locks.mode == Mode::Update).cloned();
        let guard =
            guard_of_statement(self, request, written).map(|txn| (guard_key(txn), Mode::KeyShare));
        match (locks.step, taken.map(|key| (key.clone(), locks.mode)).or(guard)) {
            (TableStep::Try, Some(_)) => self.answer_advisory_request(context, request, false),
            (TableStep::Try | TableStep::Close, _) => self.lock(context, request),
            (TableStep::Drain(upto), _) if !self.admit_upto(owner, &locks.keys, upto) => {
                self.fail(context, request, lost_locks());
            }
            (TableStep::Drain(_), None) => self.answer_advisory_request(context, request, true),
            (TableStep::Drain(_), Some((key, mode))) => {
                self.active[request].stage = Stage::Latches;
                if self.wait_for(context, request, vec![(key.clone(), mode)]) {
                    self.lock_table.let_pass(request, &key);
                }
            }
        }
    }

    /// Completes a step of locking tables whose wait has ended, if the request is one.
    pub(in crate::leader) fn end_table_step(&mut self, request: RequestId) {
        let active = &mut self.active[request];
        let (owner, locks) = (active.scope.owner, active.job.table_locks().cloned());
        let Some(TableLocks { keys, step, .. }) = locks else { return };
        match step {
            TableStep::Try => {}
            TableStep::Close => {
                let gate = |key| (key, Gate { owner, admits_upto: Timestamp::MIN });
                self.gates.0.extend(keys.into_iter().map(gate));
            }
            TableStep::Drain(_) => self.release(request),
        }
    }

    /// Opens an owner's gates to older transactions. Returns false if it has lost one with a leader.
    fn admit_upto(&mut self, owner: Owner, keys: &[Vec<u8>], upto: Timestamp) -> bool {
        for key in keys {
            match self.gates.0.get_mut(key) {
                Some(gate) if gate.owner == owner => gate.admits_upto = upto,
                _ => return false,
            }
        }
        let admitted = self.active.iter().filter(|(request, active)| {
            matches!(active.stage, Stage::Gate(_))
                && began(active.scope.txn) <= upto
                && self.lock_table.is_waiting(**request)
        });
        let admitted: Set<_> =
            admitted.map(|(request, active)| (*request, active.scope.owner)).collect();
        for (request, owner) in admitted {
            self.resumable.extend(self.lock_table.cancel_wait(owner));
            self.resumable.push_back(request);
        }
        true
    }

    /// Stops a new request that meets a closed gate. Returns whether it was stopped.
    pub(in crate::leader) fn stops_at_a_gate(
        &mut self,
        context: &mut Context<'_>,
        request: RequestId,
    ) -> bool {
        if self.gates.0.is_empty() {
            return false;
        }
        self.gates
            .0
            .retain(|key, gate| self.lock_table.holds(gate.owner, &gate_key(key), Mode::Update));
        let (set, term) = (self.set(), self.term);
        let active = &mut self.active[request];
        let wanted = wanted_tables(&active.job, set);
        let closed =
            self.gates.closed_to(active, &self.lock_table).find(|key| wanted.contains(key));
        let Some(gate) = closed.map(|key| gate_key(key)) else { return false };
        if self.transactions.is_lost(active) {
            self.retry_after_lost_term(context, request);
            return true;
        }
        match active.job {
            Job::Shard(ShardWork::Apply(_, false)) => {
                self.send_verdict(context, request, Verdict::Busy);
            }
            Job::Advisory(Advisory { ask: AdvisoryAsk::Take { waits: false, .. }, .. }) => {
                active.latched_in = term;
                self.answer_advisory_request(context, request, false);
            }
            _ => {
                mark!("a_writer_waits_at_a_gate");
                active.stage = Stage::Gate(gate.clone());
                self.transactions.attach_session_locks(active, &mut self.lock_table);
                self.wait_for(context, request, vec![(gate, Mode::KeyShare)]);
            }
        }
        true
    }

    /// Starts a request whose gate has opened.
    pub(in crate::leader) fn pass_gate(&mut self, context: &mut Context<'_>, request: RequestId) {
        let active = &mut self.active[request];
        let Stage::Gate(gate) = std::mem::replace(&mut active.stage, Stage::New) else {
            unreachable!("the caller matched the stage")
        };
        active.waits_until = None;
        let (owner, mark) = (active.scope.owner, active.scope.mark);
        self.resumable.extend(self.lock_table.release(owner, mark, &[gate]));
        self.begin(context, request);
    }

    /// Requests locks, and resumes the request in its stage once they are granted. Returns whether it waits.
    pub(in crate::leader) fn wait_for(
        &mut self,
        context: &mut Context<'_>,
        request: RequestId,
        locks: Vec<(Vec<u8>, Mode)>,
    ) -> bool {
        let owner = self.active[request].scope.owner;
        let outcome = self.lock_table.lock(request, owner, locks);
        self.resumable.extend(self.lock_table.overtaking.drain(..));
        match outcome {
            LockOutcome::Held => self.resumable.push_back(request),
            LockOutcome::Waits => self.begin_to_wait(context, request),
            LockOutcome::Deadlock => self.on_deadlock(context, request),
        }
        outcome == LockOutcome::Waits
    }
}

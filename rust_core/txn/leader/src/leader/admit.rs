//! Admission of requests: barriers for reads, latches for writes, then the lookup of rows.

use phantom_base::sync::Arc;
use phantom_base::{Error, Term, Timestamp, mutant};
use phantom_executor::{StoredRow, concurrent_update};
use phantom_ir::bound::WaitPolicy;
use phantom_lsm::Cached;
use phantom_memory::Share;
use phantom_mvcc::key::set_of_group;
use phantom_mvcc::{LockOutcome, Mode, Reader, Reads, RequestId, View};

use super::active::{Answer, Blocker, Fetch, Job, Stage, Task, TaskOutput};
use super::refusals::{misrouted, snapshot_too_old};
use super::rows::{self, Checks, LookupData};
use super::shards::{BulkAdmission, lost_registration};
use super::shared::stale_schema;
use super::transactions::advisory::lost_advisory_locks;
use super::transactions::listings::ListingCheck;
use super::transactions::locks::not_available;
use super::transactions::repeated_reads::check_marks;
use super::transactions::schema::{SchemaLocks, WRITER};
use super::transactions::stored_writes::StoredWritesCheck;
use super::work::{Level, ShardWork, Verdict};
use super::{Context, Effect, GroupLeader, Refusal, leaves_its_shard, pieces, point};

impl GroupLeader {
    pub(super) fn begin(&mut self, context: &mut Context<'_>, request: RequestId) {
        if self.stops_at_a_gate(context, request) {
            return;
        }

        // Reserve the job's memory.
        let (group, set) = (self.group, self.set());
        let active = &mut self.active[request];
        if let Job::Point(job) = &active.job
            && let Err(error) = active.held.resize(job.size_bytes())
        {
            self.fail(context, request, error);
            return;
        }

        context.shared.samples.offer(request, &active.job);

        // Check that the request belongs in this group, and pin its snapshot.
        let (snapshot, has_snapshot) = (active.scope.read_ts, active.scope.has_snapshot());
        let has_snapshot = has_snapshot && active.scope.keeps();
        let reads_rows = !matches!(active.job, Job::WriteRows(_) | Job::Advisory(_));
        match &active.job {
            Job::Shard(_) => return self.begin_shard_work(context, request),
            Job::Point(job) if job.is_outside(set) => {
                return self.fail(context, request, leaves_its_shard());
            }
            Job::Steps(job) if job.is_outside(set) => {
                return self.fail(context, request, misrouted());
            }
            // The snapshot may come from another node's clock.
            _ if snapshot.is_some_and(|at| !context.replica.observe(at)) => {
                return self.return_to_gateway(context, request);
            }
            _ => {}
        }
        if let Some(at) = snapshot.filter(|_| has_snapshot && reads_rows)
            && !self.transactions.take_snapshot(context, active, at)
        {
            self.fail(context, request, snapshot_too_old());
            return;
        }

        // Start the job's first stage.
        match &active.job {
            Job::OfNewer(_) => {
                active.stage = Stage::Catalog;
                context.effects.push_back(Effect::Catalog(group, request));
            }
            Job::Blocked(_, blocker) => {
                let blocker = blocker.clone();
                self.block(context, request, blocker);
            }
            Job::WantsValues(..) => self.draw_values(context, request),
            // Lock first, so that the transaction's snapshot includes all commits made before it got the
            // lock.
            Job::Advisory(_) => self.latch(context, request),
            _ if has_snapshot && snapshot.is_none() => {
                self.ask_barrier(context, request, Stage::Snapshot);
            }
            Job::Point(job) if job.wants_keys() => self.find_keys(context, request),
            job if job.takes_latches_first() => self.latch(context, request),
            _ => self.read_in_turn(context, request),
        }
    }

    /// Asks for a read barrier, unless the request has to wait for its turn first (`claims`).
    pub(super) fn read_in_turn(&mut self, context: &mut Context<'_>, request: RequestId) {
        let active = &mut self.active[request];
        let queue = active.job.queue();
        if queue.is_some_and(|table| self.claims.join(table, request)) {
            active.stage = Stage::Turn;
        } else {
            self.ask_barrier(context, request, Stage::Barrier);
        }
    }

    pub(super) fn ask_barrier(
        &mut self,
        context: &mut Context<'_>,
        request: RequestId,
        stage: Stage,
    ) {
        let active = &mut self.active[request];
        active.stage = stage;
        context.effects.push_back(match active.scope.staleness {
            Some(staleness) => Effect::Replica(self.group, request, staleness),
            None => Effect::Barrier(self.group, request),
        });
    }

    /// Gives a request's task to a worker.
    pub(super) fn give_to_worker(
        &mut self,
        context: &mut Context<'_>,
        request: RequestId,
        task: Task,
    ) {
        self.active[request].stage = Stage::Working;
        context.effects.push_back(Effect::Work(self.group, request, task));
    }

    /// Ends a request that replication refused. The request had no effect.
    pub(super) fn refused(
        &mut self,
        context: &mut Context<'_>,
        request: RequestId,
        refusal: Refusal,
    ) {
        self.note_logged(request, false);
        match refusal {
            Refusal::NotLeader => self.return_to_gateway(context, request),
            Refusal::NoSpace(free_space) => self.no_space(context, request, &free_space),
            Refusal::Failed(error) => self.fail(context, request, error),
        }
    }

    /// Parks a request until a blocker has gone.
    pub(super) fn block(&mut self, context: &mut Context<'_>, request: RequestId, on: Blocker) {
        // Locks that are taken before the prepared parts are restored could conflict with theirs.
        let is_early = !self.is_ready && matches!(on, Blocker::Schema(_));
        let active = &mut self.active[request];
        if self.term.is_none() || is_early || self.transactions.is_lost(active) {
            return self.outlived(context, request);
        }
        active.stage = Stage::Blocked;
        match on {
            Blocker::Clock => {
                self.unstamped.push(request);
                context.shared.awaits_stamps = true;
            }
            Blocker::Schema(key) => {
                self.transactions.attach_session_locks(active, &mut self.admissions);
                self.wait_for(context, request, vec![(key, WRITER)]);
            }
        }
    }

    /// Resumes a request whose blocker has gone.
    pub(super) fn unblocked(&mut self, context: &mut Context<'_>, request: RequestId) {
        let active = &mut self.active[request];
        active.waits_until = None;
        match active.job {
            Job::Steps(_) | Job::Shard(_) => self.draw_values(context, request),
            _ => self.start_query(context, request, Ok(())),
        }
    }

    /// Starts a query that has waited for the catalog or a blocker, unless the wait has failed.
    pub(super) fn start_query(
        &mut self,
        context: &mut Context<'_>,
        request: RequestId,
        result: Result<(), Error>,
    ) {
        let active = &mut self.active[request];
        let (origin, own, owner) = (active.origin, Arc::clone(&active.overlay), active.scope.owner);
        let job = std::mem::replace(&mut active.job, Job::ReadRows(Vec::new()));
        let (Job::OfNewer(query) | Job::Blocked(query, _)) = job else {
            unreachable!("the request is not waiting to start")
        };
        let locks = SchemaLocks::new(&self.admissions, self.group, owner);
        match result.and_then(|()| point::query_job(context, *query, &own, locks)) {
            Ok(Some(job)) => {
                active.job = job;
                self.begin(context, request);
            }
            // The gateway resends the request, with the plan.
            Ok(None) => {
                drop(self.end(request));
                context.reply(origin, super::Reply::NeedPlan);
            }
            Err(error) => self.fail(context, request, error),
        }
    }

    /// Resumes a request whose barrier has opened at `stamp`.
    pub(super) fn opened(
        &mut self,
        context: &mut Context<'_>,
        request: RequestId,
        stamp: Timestamp,
        term: Term,
    ) {
        if !self.is_ready && context.shared.horizon.has_prepared(self.group) {
            // Any barrier of this term proves the same as the term's first barrier, and no read may
            // pass a prepared part.
            self.became_ready(context, term);
        }
        let active = &mut self.active[request];
        match std::mem::replace(&mut active.stage, Stage::Barrier) {
            Stage::Confirm(result) if active.latched_in == Some(term) => {
                self.answer(context, request, result, Timestamp::MIN);
            }
            Stage::Confirm(_) => self.outlived(context, request),
            Stage::Snapshot => {
                if self.transactions.take_snapshot(context, active, stamp) {
                    self.begin(context, request);
                } else {
                    self.return_to_gateway(context, request);
                }
            }
            Stage::Barrier => self.admit_read(context, request, stamp, term),
            _ => panic!("the request is not waiting for a barrier"),
        }
    }

    /// Admits a read whose barrier has opened at `stamp`, or makes it wait for commits in flight.
    ///
    /// A commit across groups may have been acknowledged before the read began, and yet lie above that
    /// timestamp. So the read takes a new one, once: after it has waited for a prepared part, or else if a
    /// greater decision has arrived during the barrier.
    fn admit_read(
        &mut self,
        context: &mut Context<'_>,
        request: RequestId,
        stamp: Timestamp,
        term: Term,
    ) {
        let has_prepared = !self.shards.prepared.is_empty();
        let is_overtaken = self.shards.newest_decision > stamp && !mutant!("read_below_a_decision");
        let active = &mut self.active[request];
        let reads = active.job.reads().expect("only reads ask for such a barrier");
        if active.scope.staleness.is_some() {
            // No commit at or below this timestamp is outstanding.
            active.scope.read_ts = Some(stamp);
            return self.read(context, request, stamp, term, Some(reads));
        }
        // A transaction with a snapshot reads at the snapshot, not at the barrier's timestamp.
        let snapshot = active.scope.read_ts.filter(|_| !active.job.looks_again());
        let snapshot = snapshot.or(active.job.references_at());
        let at = snapshot.unwrap_or(stamp);
        let given = if let Job::Shard(work) = &active.job { work.read_ts() } else { None };
        // A prepared schema change above the snapshot may be in the catalog already.
        let upto = given.unwrap_or(if has_prepared { stamp } else { at });
        let may_stamp_again = snapshot.is_none() && given.is_none() && !active.has_met_prepared;

        // Record the read set, and look for earlier proposals in flight.
        if given.is_none() {
            self.transactions.note_reads(active, &reads);
        }
        let reads = active.with_schema_changes(self.group, &self.admissions, reads);
        let is_admitted = self.admissions.read(request, &reads, upto);
        active.admitted_upto = upto;
        active.has_met_prepared = may_stamp_again && (is_overtaken || has_prepared && !is_admitted);

        // Wait for those proposals, take a newer timestamp, or read now.
        if !is_admitted {
            active.stage = Stage::InFlight(at, term);
        } else if active.has_met_prepared {
            self.ask_barrier(context, request, Stage::Barrier);
        } else {
            self.read(context, request, at, term, Some(reads));
        }
    }

    /// Resumes a read whose wait for commits has ended.
    pub(super) fn resume_read(
        &mut self,
        context: &mut Context<'_>,
        request: RequestId,
        stamp: Timestamp,
        term: Term,
    ) {
        if self.active[request].has_met_prepared {
            self.ask_barrier(context, request, Stage::Barrier);
        } else {
            self.read(context, request, stamp, term, None);
        }
    }

    /// Starts an admitted read, unless leadership was lost while it waited. `reads` passes the keys or span
    /// if the caller has computed them.
    pub(super) fn read(
        &mut self,
        context: &mut Context<'_>,
        request: RequestId,
        stamp: Timestamp,
        term: Term,
        reads: Option<Reads>,
    ) {
        // Leadership, advisory locks and the schema may have changed during the wait.
        let active = &mut self.active[request];
        let of_replica = active.scope.staleness.is_some();
        if !of_replica && self.term != Some(term) {
            self.return_to_gateway(context, request);
            return;
        }
        let held = active.scope.held;
        if !self.transactions.has_locks_of(self.term, held) {
            self.fail(context, request, lost_advisory_locks());
            return;
        }
        if !active.has_current_schema(context.shared, self.group) {
            // Neither the gateway nor this node may have applied the drop of the table yet.
            self.fail(context, request, stale_schema());
            return;
        }
        if self.awaits_references(context, request) {
            return;
        }
        let active = &mut self.active[request];
        if self.shards.awaits_resolution(context, self.group, request, active, stamp, term) {
            return;
        }
        if let Job::Shard(_) = active.job {
            return self.fenced(context, request, stamp);
        }

        // Pin the row versions that the read sees.
        let scope = &active.scope;
        // A statement that runs again has waited for all commits so far, but still reads its snapshot.
        let (own, at) = (Arc::clone(&scope.intents), scope.read_ts.unwrap_or(stamp));
        let horizon = &context.shared.horizon;
        let reading = if of_replica {
            Some(horizon.read_applied(self.group, stamp))
        } else {
            horizon.read(self.group, at, &own)
        };
        let Some(reading) = reading else {
            phantom_base::mark!("a_read_is_too_late_for_its_stamp");
            self.return_to_gateway(context, request);
            return;
        };
        let reader = Reader::new(Arc::clone(&context.shared.engine), reading);
        let mut check = active.storage_check(context.shared, self.group, &reader);
        let view = View::new(reader.clone(), &active.overlay);
        check.marks = check_marks(self, context, request);

        // Run the job over that view.
        match &self.active[request].job {
            Job::Point(job) => {
                let keys = if let Some(Reads::Keys(keys)) = reads { keys } else { job.full_keys() };
                match self.watch_locks(context, request, &keys) {
                    Ok(open) => {
                        let checks = Checks { open, storage: check, ..Checks::default() };
                        let view = view.of_snapshot(self.active[request].scope.has_snapshot());
                        self.fetch(context, request, &view, keys, checks);
                    }
                    Err(error) => self.fail(context, request, error),
                }
            }
            Job::Steps(_) => self.start_steps(context, request, (view, check), stamp),
            Job::ReadRows(spans) => {
                let task = Task::Scan(reader, spans.clone());
                self.give_to_worker(context, request, task);
            }
            Job::WriteRows(_) | Job::Commit(_) => unreachable!("writes of rows take latches first"),
            Job::OfNewer(_)
            | Job::Blocked(..)
            | Job::WantsValues(..)
            | Job::Reservation(_)
            | Job::Shard(_)
            | Job::Advisory(_) => {
                unreachable!("this job does not read")
            }
        }
    }

    /// Requests the latches of a write, after waiting until this leader is ready to serve it.
    pub(super) fn latch(&mut self, context: &mut Context<'_>, request: RequestId) {
        let active = &mut self.active[request];
        if self.term.is_none() || self.transactions.is_lost(active) {
            self.outlived(context, request);
        } else if !self.is_ready {
            self.unready.push(request);
            active.stage = Stage::Ready;
        } else if active.throttle(context, self.group, request) {
            active.stage = Stage::Throttled;
        } else if self.shards.prepared.is_blocking(active, &self.admissions) {
            active.write_ticket = None;
            active.stage = Stage::Prepared;
            self.shards.parked.push(request);
        } else if self.transactions.attach_session_locks(active, &mut self.admissions) {
            self.advise(context, request);
        } else if active.as_apply().is_some() {
            self.lock_apply(context, request);
        } else {
            match active.taken_row(&self.admissions) {
                None => self.lock(context, request),
                Some((WaitPolicy::Skip, _)) => self.run_again(context, request),
                Some((_, table)) => self.fail(context, request, not_available(&table.name)),
            }
        }
    }

    pub(super) fn lock(&mut self, context: &mut Context<'_>, request: RequestId) {
        let active = &mut self.active[request];
        active.stage = Stage::Latches;
        let mut wanted = active.job.latched_keys(&active.overlay);
        if let Job::Steps(job) = &active.job {
            wanted.extend_from_slice(job.proxies());
        }
        let (owner, held, is_prepare) =
            (active.scope.owner, active.scope.held, active.prepare.is_some());
        let set = set_of_group(self.group).to_be_bytes();
        if !wanted.iter().all(|(key, _)| key.starts_with(&set)) {
            return self.fail(context, request, misrouted());
        }

        if let Some(Err(error)) =
            active.unlocked_reads.as_ref().map(|it| it.check_open(&self.admissions, owner))
        {
            return self.fail(context, request, error);
        }

        // A row that is locked during the wait for its table would deadlock with the table's holder.
        let tables = active.schema_locks(self.group, &self.admissions);
        let is_closed =
            tables.iter().any(|(key, mode)| self.admissions.is_taken(owner, key, *mode));
        if is_closed && !is_prepare && !wanted.is_empty() {
            active.stage = Stage::Tables;
            self.wait_for(context, request, tables);
            return;
        }

        // Likewise, the holder of a descriptor or of its schema key may go on to need the other.
        if matches!(&active.job, Job::WriteRows(puts) if rows::keep_versions(puts))
            && let Some(taken) =
                wanted.iter().find(|(key, mode)| self.admissions.is_taken(owner, key, *mode))
        {
            active.stage = Stage::Tables;
            self.release(request);
            self.wait_for(context, request, vec![taken.clone()]);
            return;
        }

        let is_partial = active.postpone_positions(self.group, &self.admissions, &mut wanted);
        active.expect_rows(&self.admissions, &mut wanted);
        wanted.extend(tables);
        if active.prepare.as_ref().is_some_and(|it| !it.is_held) {
            // The session's advisory locks must outlast this leader until the other groups have committed.
            wanted.extend(self.advisory_locks_of(held));
        }
        self.watches.note_locks(&wanted);
        let mark = self.admissions.mark(owner);
        let asked = self.admissions.lock(request, owner, wanted);
        if asked == LockOutcome::Waits && matches!(self.active[request].job, Job::WriteRows(_)) {
            self.admissions.let_give_way(request, mark);
        }
        self.freed.extend(self.admissions.overtaking.drain(..));
        match asked {
            LockOutcome::Held if is_partial => self.freed.push_back(request),
            LockOutcome::Held => self.latched(context, request),
            LockOutcome::Waits if is_prepare => self.fail(context, request, lost_registration()),
            LockOutcome::Waits => self.begin_to_wait(context, request),
            LockOutcome::Deadlock => self.on_deadlock(context, request),
        }
    }

    /// Reads the rows of a write that has got its latches, and so sees their newest versions.
    pub(super) fn latched(&mut self, context: &mut Context<'_>, request: RequestId) {
        assert!(self.term.is_some(), "latches were granted after leadership ended");
        let term = self.term;
        let active = &mut self.active[request];
        active.latched_in = term;
        active.waits_until = None;
        active.readmit(context, self.group, request);

        // The session's advisory locks may have been lost during the wait.
        let held = active.scope.held;
        if !self.transactions.has_locks_of(self.term, held) {
            self.fail(context, request, lost_advisory_locks());
            return;
        }
        if let Job::Advisory(_) = active.job {
            self.advised(context, request, true);
            return;
        }

        // No row has a new hidden key, and the commit compares the keys of kept writes anyway.
        if let Job::Point(job) = &active.job
            && active.scope.keeps()
            && job.has_only_new_keys()
        {
            let found = vec![None; job.keys().len()];
            return self.point_found(context, request, found);
        }
        read_latched(self, context, request);
    }

    /// Looks up keys, on this thread if all are cached and otherwise on a worker.
    pub(super) fn fetch(
        &mut self,
        context: &mut Context<'_>,
        request: RequestId,
        view: &View,
        keys: Vec<Vec<u8>>,
        checks: Checks,
    ) {
        let rows = |restart_bytes| LookupData::Rows {
            restart_bytes,
            bytes_max: context.shared.memory.bytes,
        };
        let wanted = match &self.active[request].job {
            Job::Point(job) => rows(job.lookup_restarts_from_bytes()),
            Job::WriteRows(_) | Job::Reservation(_) => rows(usize::MAX),
            _ => LookupData::Versions,
        };
        let view = self.shards.prepared.over(view, &keys);
        let needs_worker = !checks.is_empty();
        let cached = if needs_worker { Ok(None) } else { rows::fetch_cached(&view, &keys, wanted) };
        match cached {
            Ok(Some(found)) => self.fetched(context, request, Ok((found, Share::default()))),
            Ok(None) => {
                let memory = context.shared.memory.share();
                let fetch = Fetch { view: view.into_owned(), keys, checks, wanted, memory };
                self.give_to_worker(context, request, Task::Fetch(Box::new(fetch)));
            }
            Err(error) => self.fetched(context, request, Err(error)),
        }
    }

    pub(super) fn fetched(
        &mut self,
        context: &mut Context<'_>,
        request: RequestId,
        found: Result<(Vec<Option<StoredRow>>, Share), Error>,
    ) {
        let (found, memory) = match found {
            Ok(found) => found,
            Err(error) => return self.fail(context, request, error),
        };
        let active = &mut self.active[request];
        if pieces::are_due(active, context, &[]) {
            return pieces::begin(self, context, request, TaskOutput::Fetched(Ok((found, memory))));
        }
        active.found = memory;
        match &active.job {
            Job::Point(_) => self.point_found(context, request, found),
            Job::Steps(_) => self.steps_checked(context, request, &found),
            Job::WriteRows(_) => self.rows_checked(context, request, &found),
            Job::Commit(_) => self.commit_checked(context, request, &found),
            Job::Reservation(_) => self.reserve_values(context, request, &found),
            Job::Shard(ShardWork::Run(run)) => {
                let run = run.clone();
                self.write_run(context, request, &run, Some(Answer::default()));
            }
            Job::Shard(_) => self.apply_checked(context, request, &found),
            Job::ReadRows(_)
            | Job::OfNewer(_)
            | Job::Blocked(..)
            | Job::WantsValues(..)
            | Job::Advisory(_) => {
                unreachable!("this job has no key lookups")
            }
        }
    }
}

/// Reads the newest versions of a request's latched keys.
fn read_latched(leader: &mut GroupLeader, context: &mut Context<'_>, request: RequestId) {
    let active = &mut leader.active[request];
    let latched = active.job.latched_keys(&active.overlay);
    let reuse = leader.transactions.snapshot_of_inserter(context, active).map(|snapshot| {
        let keys =
            latched.iter().filter(|(_, mode)| *mode == Mode::Update).map(|(key, _)| key.clone());
        let keys: Vec<Vec<u8>> = keys.collect();
        let snapshot = leader.shards.prepared.over(&snapshot, &keys).into_owned();
        Box::new(rows::ReuseCheck {
            snapshot,
            keys,
            has_found: Arc::clone(active.reuses_key.get_or_insert_default()),
        })
    });
    let keys: Vec<Vec<u8>> = latched.into_iter().map(|(key, _)| key).collect();
    // A commit validates against committed rows, so it ignores its own overlay.
    let own = if let Job::Commit(_) = active.job { Arc::default() } else { active.overlay.clone() };
    let intents = Arc::clone(&active.scope.intents);
    // Take both atomically: a commit in between would be neither seen nor waited for.
    let (sight, open) = context.shared.horizon.newest(leader.group, &intents);
    let open =
        if open.is_empty() { open } else { leader.transactions.intents_of_others(active, open) };
    let mut view = View::new(Reader::newest(Arc::clone(&context.shared.engine), sight), &own);
    if let Some(rows) = active.as_apply().and_then(|(apply, _)| apply.inserts.clone()) {
        let load = BulkAdmission {
            request,
            owner: active.scope.owner,
            set: set_of_group(leader.group),
            admissions: &mut leader.admissions,
            watches: &mut leader.watches,
            prepared: &leader.shards.prepared,
            memory: &context.shared.memory,
            snapshot: reuse.map(|it| it.snapshot),
        };
        return match load.admit(rows, &view, open, keys) {
            Ok(Some(task)) => leader.give_to_worker(context, request, task),
            Ok(None) => leader.send_verdict(context, request, Verdict::Changed),
            Err(error) => leader.fail(context, request, error),
        };
    }
    let reuse = reuse.filter(|it| !it.passes_cached(&leader.shards.prepared.over(&view, &it.keys)));
    let prepared = &leader.shards.prepared;
    let mut checks = match ListingCheck::begin(context.shared, prepared, active, &view, &keys) {
        Ok(listing) => Checks { open, reuse, listing, ..Checks::default() },
        Err(error) => return leader.fail(context, request, error),
    };
    // An INSERT reads the newest rows; its reads are noted once it is evaluated.
    if matches!(&active.job, Job::Point(job) if !job.is_insert()) {
        let has_snapshot = active.scope.has_snapshot();
        if active.scope.level == Level::Serializable {
            leader.transactions.note_reads(active, &Reads::Keys(keys.clone()));
        }
        if has_snapshot && let Some(snapshot) = leader.transactions.snapshot_view(context, active) {
            let (now, then) = (prepared.over(&view, &keys), prepared.over(&snapshot, &keys));
            match rows::is_changed_cached(&now, &then, &keys) {
                Cached::Hit(true) => return leader.fail(context, request, concurrent_update()),
                Cached::Hit(false) => {}
                Cached::Miss => checks.newest = Some(Box::new(now.into_owned())),
            }
            checks.storage = active.storage_check(context.shared, leader.group, snapshot.stored());
            view = snapshot.of_snapshot(true);
        }
    }
    checks.unlocked_reads = active.unlocked_reads.clone().and_then(|reads| {
        let marks = leader.shards.prepared.over(&view, &reads.keys());
        (!reads.pass_cached(&marks)).then(|| Box::new((reads, marks.into_owned())))
    });
    checks.storage.marks = check_marks(leader, context, request);
    checks.reads = StoredWritesCheck::begin(leader, context, request);
    leader.fetch(context, request, &view, keys, checks);
}

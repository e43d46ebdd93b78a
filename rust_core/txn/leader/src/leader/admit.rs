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
            && let Err(error) = active.result_memory.resize(job.size_bytes())
        {
            self.fail(context, request, error);
            return;
        }

        context.shared.samples.offer(request, &active.job);

        // Check that the request belongs in this group, and pin its snapshot.
        let (snapshot, has_snapshot) = (active.scope.read_ts, active.scope.has_snapshot());
        let has_snapshot = has_snapshot && active.scope.stays_open();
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
            Job::AwaitsCatalog(_) => {
                active.stage = Stage::Catalog;
                context.effects.push_back(Effect::Catalog(group, request));
            }
            Job::Blocked(_, blocker) => {
                let blocker = blocker.clone();
                self.block(context, request, blocker);
            }
            Job::WantsValues(..) => self.allocate_values(context, request),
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
        let queue = active.job.skip_locked_table();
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
    pub(super) fn block(
        &mut self,
        context: &mut Context<'_>,
        request: RequestId,
        blocker: Blocker,
    ) {
        // Locks that are taken before the prepared parts are restored could conflict with theirs.
        let is_early = !self.is_ready && matches!(blocker, Blocker::Schema(_));
        let active = &mut self.active[request];
        if self.term.is_none() || is_early || self.transactions.is_lost(active) {
            return self.retry_after_lost_term(context, request);
        }
        active.stage = Stage::Blocked;
        match blocker {
            Blocker::Clock => {
                self.awaiting_timestamp.push(request);
                context.shared.awaits_timestamps = true;
            }
            Blocker::Schema(key) => {
                self.transactions.attach_session_locks(active, &mut self.lock_table);
                self.wait_for(context, request, vec![(key, WRITER)]);
            }
        }
    }

    /// Resumes a request whose blocker has gone.
    pub(super) fn unblocked(&mut self, context: &mut Context<'_>, request: RequestId) {
        let active = &mut self.active[request];
        active.waits_until = None;
        match active.job {
            Job::Steps(_) | Job::Shard(_) => self.allocate_values(context, request),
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
        let (origin, overlay, owner) =
            (active.origin, Arc::clone(&active.overlay), active.scope.owner);
        let job = std::mem::replace(&mut active.job, Job::ReadRows(Vec::new()));
        let (Job::AwaitsCatalog(query) | Job::Blocked(query, _)) = job else {
            unreachable!("the request is not waiting to start")
        };
        let locks = SchemaLocks::new(&self.lock_table, self.group, owner);
        match result.and_then(|()| point::query_job(context, *query, &overlay, locks)) {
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

    /// Resumes a request whose barrier has opened at `timestamp`.
    pub(super) fn barrier_opened(
        &mut self,
        context: &mut Context<'_>,
        request: RequestId,
        timestamp: Timestamp,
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
            Stage::Confirm(_) => self.retry_after_lost_term(context, request),
            Stage::Snapshot => {
                if self.transactions.take_snapshot(context, active, timestamp) {
                    self.begin(context, request);
                } else {
                    self.return_to_gateway(context, request);
                }
            }
            Stage::Barrier => self.admit_read(context, request, timestamp, term),
            _ => panic!("the request is not waiting for a barrier"),
        }
    }

    /// Admits a read whose barrier has opened at `timestamp`, or makes it wait for commits in flight.
    ///
    /// A commit across groups may have been acknowledged before the read began, and yet lie above that
    /// timestamp. So the read takes a new timestamp, at most once: after it has waited for a prepared part,
    /// or else if a commit at a greater timestamp was decided during the barrier.
    fn admit_read(
        &mut self,
        context: &mut Context<'_>,
        request: RequestId,
        timestamp: Timestamp,
        term: Term,
    ) {
        let has_prepared = !self.shards.prepared.is_empty();
        let is_overtaken =
            self.shards.newest_decision > timestamp && !mutant!("read_below_a_decision");
        let active = &mut self.active[request];
        let reads = active.job.reads().expect("only reads ask for such a barrier");
        if active.scope.staleness.is_some() {
            // No commit at or below this timestamp is outstanding.
            active.scope.read_ts = Some(timestamp);
            return self.read(context, request, timestamp, term, Some(reads));
        }
        // A transaction with a snapshot reads at the snapshot, not at the barrier's timestamp.
        let snapshot = active.scope.read_ts.filter(|_| !active.job.is_rereading_under_locks());
        let snapshot = snapshot.or(active.job.references_at());
        let at = snapshot.unwrap_or(timestamp);
        let requested_ts = if let Job::Shard(work) = &active.job { work.read_ts() } else { None };
        // A prepared schema change above the snapshot may be in the catalog already.
        let upto = requested_ts.unwrap_or(if has_prepared { timestamp } else { at });
        let may_take_new_timestamp =
            snapshot.is_none() && requested_ts.is_none() && !active.has_met_prepared;

        // Record the read set, and look for earlier proposals in flight.
        if requested_ts.is_none() {
            self.transactions.note_reads(active, &reads);
        }
        let reads = active.with_schema_changes(self.group, &self.lock_table, reads);
        let is_admitted = self.lock_table.read(request, &reads, upto);
        active.admitted_upto = upto;
        active.has_met_prepared =
            may_take_new_timestamp && (is_overtaken || has_prepared && !is_admitted);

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
        timestamp: Timestamp,
        term: Term,
    ) {
        if self.active[request].has_met_prepared {
            self.ask_barrier(context, request, Stage::Barrier);
        } else {
            self.read(context, request, timestamp, term, None);
        }
    }

    /// Starts an admitted read, unless leadership was lost while it waited. `reads` passes the keys or span
    /// if the caller has computed them.
    pub(super) fn read(
        &mut self,
        context: &mut Context<'_>,
        request: RequestId,
        timestamp: Timestamp,
        term: Term,
        reads: Option<Reads>,
    ) {
        // Leadership, advisory locks and the schema may have changed during the wait.
        let active = &mut self.active[request];
        let is_follower_read = active.scope.staleness.is_some();
        if !is_follower_read && self.term != Some(term) {
            self.return_to_gateway(context, request);
            return;
        }
        let session_locks = active.scope.session_locks;
        if !self.transactions.has_locks_of(self.term, session_locks) {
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
        if self.shards.awaits_resolution(context, self.group, request, active, timestamp, term) {
            return;
        }
        if let Job::Shard(_) = active.job {
            return self.answer_fence_or_read(context, request, timestamp);
        }

        // Pin the row versions that the read sees.
        let scope = &active.scope;
        // A statement that runs again has waited for all commits so far, but still reads its snapshot.
        let (own_intents, at) = (Arc::clone(&scope.intents), scope.read_ts.unwrap_or(timestamp));
        let horizon = &context.shared.horizon;
        let reading = if is_follower_read {
            Some(horizon.read_applied(self.group, timestamp))
        } else {
            horizon.read(self.group, at, &own_intents)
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
                let keys =
                    if let Some(Reads::Keys(keys)) = reads { keys } else { job.storage_keys() };
                match self.watch_locks(context, request, &keys) {
                    Ok(open_intents) => {
                        let checks = Checks { open_intents, storage: check, ..Checks::default() };
                        let view = view.of_snapshot(self.active[request].scope.has_snapshot());
                        self.fetch(context, request, &view, keys, checks);
                    }
                    Err(error) => self.fail(context, request, error),
                }
            }
            Job::Steps(_) => self.start_steps(context, request, (view, check), timestamp),
            Job::ReadRows(spans) => {
                let task = Task::Scan(reader, spans.clone());
                self.give_to_worker(context, request, task);
            }
            Job::WriteRows(_) | Job::Commit(_) => unreachable!("writes of rows take latches first"),
            Job::AwaitsCatalog(_)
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
            self.retry_after_lost_term(context, request);
        } else if !self.is_ready {
            self.unready.push(request);
            active.stage = Stage::Ready;
        } else if active.throttle(context, self.group, request) {
            active.stage = Stage::Throttled;
        } else if self.shards.prepared.is_blocking(active, &self.lock_table) {
            active.write_ticket = None;
            active.stage = Stage::Prepared;
            self.shards.parked.push(request);
        } else if self.transactions.attach_session_locks(active, &mut self.lock_table) {
            self.run_advisory_request(context, request);
        } else if active.as_apply().is_some() {
            self.lock_apply(context, request);
        } else {
            match active.contended_row(&self.lock_table) {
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
        let (owner, session_locks, is_prepare) =
            (active.scope.owner, active.scope.session_locks, active.prepare.is_some());
        let set = set_of_group(self.group).to_be_bytes();
        if !wanted.iter().all(|(key, _)| key.starts_with(&set)) {
            return self.fail(context, request, misrouted());
        }

        if let Some(Err(error)) =
            active.unlocked_reads.as_ref().map(|reads| reads.check_open(&self.lock_table, owner))
        {
            return self.fail(context, request, error);
        }

        // Wait for the tables first: holding a row lock during that wait could deadlock with the table's
        // holder.
        let tables = active.schema_locks(self.group, &self.lock_table);
        let is_table_locked =
            tables.iter().any(|(key, mode)| self.lock_table.is_taken(owner, key, *mode));
        if is_table_locked && !is_prepare && !wanted.is_empty() {
            active.stage = Stage::Tables;
            self.wait_for(context, request, tables);
            return;
        }

        // Likewise, the holder of a descriptor or of its schema key may go on to need the other.
        if matches!(&active.job, Job::WriteRows(puts) if rows::keep_versions(puts))
            && let Some(contended) =
                wanted.iter().find(|(key, mode)| self.lock_table.is_taken(owner, key, *mode))
        {
            active.stage = Stage::Tables;
            self.release(request);
            self.wait_for(context, request, vec![contended.clone()]);
            return;
        }

        let is_partial = active.postpone_positions(self.group, &self.lock_table, &mut wanted);
        active.expect_rows(&self.lock_table, &mut wanted);
        wanted.extend(tables);
        if active.prepare.as_ref().is_some_and(|prepare| !prepare.is_held) {
            // The session's advisory locks must outlast this leader until the other groups have committed.
            wanted.extend(self.advisory_locks_of(session_locks));
        }
        self.watches.note_locks(&wanted);
        let mark = self.lock_table.mark(owner);
        let outcome = self.lock_table.lock(request, owner, wanted);
        if outcome == LockOutcome::Waits && matches!(self.active[request].job, Job::WriteRows(_)) {
            self.lock_table.let_give_way(request, mark);
        }
        self.resumable.extend(self.lock_table.overtaking.drain(..));
        match outcome {
            LockOutcome::Held if is_partial => self.resumable.push_back(request),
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
        let session_locks = active.scope.session_locks;
        if !self.transactions.has_locks_of(self.term, session_locks) {
            self.fail(context, request, lost_advisory_locks());
            return;
        }
        if let Job::Advisory(_) = active.job {
            self.answer_advisory_request(context, request, true);
            return;
        }

        // No row can exist under a new row ID, and the commit validates the keys of buffered writes anyway.
        // So skip the lookup.
        if let Job::Point(job) = &active.job
            && active.scope.stays_open()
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
            Job::Point(job) => rows(job.lookup_restart_threshold_bytes()),
            Job::WriteRows(_) | Job::Reservation(_) => rows(usize::MAX),
            _ => LookupData::Versions,
        };
        let view = self.shards.prepared.with_decided_rows(view, &keys);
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
        active.fetch_memory = memory;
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
            | Job::AwaitsCatalog(_)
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
        let snapshot = leader.shards.prepared.with_decided_rows(&snapshot, &keys).into_owned();
        let has_found = Arc::clone(active.reuses_key.get_or_insert_default());
        Box::new(rows::ReuseCheck { snapshot, keys, has_found })
    });
    let keys: Vec<Vec<u8>> = latched.into_iter().map(|(key, _)| key).collect();
    // A commit validates against committed rows, so it ignores its own overlay.
    let overlay =
        if let Job::Commit(_) = active.job { Arc::default() } else { active.overlay.clone() };
    let intents = Arc::clone(&active.scope.intents);
    // Take the visibility and the open intents atomically: a commit in between would be neither seen nor
    // waited for.
    let (visibility, open) = context.shared.horizon.newest(leader.group, &intents);
    let open =
        if open.is_empty() { open } else { leader.transactions.intents_of_others(active, open) };
    let mut view =
        View::new(Reader::newest(Arc::clone(&context.shared.engine), visibility), &overlay);
    if let Some(rows) = active.as_apply().and_then(|(apply, _)| apply.inserts.clone()) {
        let load = BulkAdmission {
            request,
            owner: active.scope.owner,
            set: set_of_group(leader.group),
            lock_table: &mut leader.lock_table,
            watches: &mut leader.watches,
            prepared: &leader.shards.prepared,
            memory: &context.shared.memory,
            snapshot: reuse.map(|check| check.snapshot),
        };
        return match load.admit(rows, &view, open, keys) {
            Ok(Some(task)) => leader.give_to_worker(context, request, task),
            Ok(None) => leader.send_verdict(context, request, Verdict::Changed),
            Err(error) => leader.fail(context, request, error),
        };
    }
    let reuse = reuse.filter(|check| {
        !check.passes_cached(&leader.shards.prepared.with_decided_rows(&view, &check.keys))
    });
    let prepared = &leader.shards.prepared;
    let mut checks = match ListingCheck::begin(context.shared, prepared, active, &view, &keys) {
        Ok(listing) => Checks { open_intents: open, reuse, listing, ..Checks::default() },
        Err(error) => return leader.fail(context, request, error),
    };
    // An INSERT reads the newest rows; its reads are noted once it is evaluated.
    if matches!(&active.job, Job::Point(job) if !job.is_insert()) {
        let has_snapshot = active.scope.has_snapshot();
        if active.scope.level == Level::Serializable {
            leader.transactions.note_reads(active, &Reads::Keys(keys.clone()));
        }
        if has_snapshot && let Some(snapshot) = leader.transactions.snapshot_view(context, active) {
            let (newest_rows, snapshot_rows) = (
                prepared.with_decided_rows(&view, &keys),
                prepared.with_decided_rows(&snapshot, &keys),
            );
            match rows::is_changed_cached(&newest_rows, &snapshot_rows, &keys) {
                Cached::Hit(true) => return leader.fail(context, request, concurrent_update()),
                Cached::Hit(false) => {}
                Cached::Miss => checks.newest = Some(Box::new(newest_rows.into_owned())),
            }
            checks.storage = active.storage_check(context.shared, leader.group, snapshot.stored());
            view = snapshot.of_snapshot(true);
        }
    }
    checks.unlocked_reads = active.unlocked_reads.clone().and_then(|reads| {
        let marks = leader.shards.prepared.with_decided_rows(&view, &reads.keys());
        (!reads.pass_cached(&marks)).then(|| Box::new((reads, marks.into_owned())))
    });
    checks.storage.marks = check_marks(leader, context, request);
    checks.reads = StoredWritesCheck::begin(leader, context, request);
    leader.fetch(context, request, &view, keys, checks);
}

//! The `poll` loop of replication: does all ready work without blocking.

use std::sync::Arc;

use phantom_base::{GroupId, LogIndex, Lsn, Nanos, NodeId, mutant};
use phantom_log::{Entry, Level, Record, Stream};
use phantom_lsm::Engine;
use phantom_raft::{Committed, Event, LogRecord, MEMBERS_KIND, Parcel, Position, Ready};
use phantom_runtime::Pool;

use super::clock::{ClockEvent, encode_support};
use super::error::Result;
use super::formation::{encode_bound, encode_hard_state, group_slot, mark_membership, node_slot};
use super::log_view::LogView;
use super::workers::apply::{Mark, Report};
use super::{Effects, Replication};
use crate::link::{Link, STREAM_BULK, STREAM_CONTROL};

/// The interval between checks for entries to release.
const RELEASE_EVERY_NS: Nanos = 250_000_000;

/// The polling interval while the clock issues no timestamps, since no waker signals when it resumes.
const CLOCK_POLL_NS: Nanos = 10_000_000;

/// Larger appends are split into several records: the log's limit is 96 MiB.
const RECORD_BYTES: usize = 16 << 20;

impl Replication {
    /// Drives worker reports, timers, elections, the log, apply and links, until no work is left or
    /// `budget_ns` is used.
    pub fn poll(&mut self, budget_ns: Nanos) -> Result<Effects> {
        let mut effects = self.turn(budget_ns)?;
        effects.sleep_ns = self.sleep_ns();
        effects.out = self.outgoing();
        Ok(effects)
    }

    /// Like `poll`, but leaves `out` and `sleep_ns` unset, for a caller that will add more work
    /// before it needs them.
    pub fn turn(&mut self, budget_ns: Nanos) -> Result<Effects> {
        if let Some(error) = &self.failed {
            return Err(error.clone());
        }
        if self.is_idle() {
            return Ok(Effects::default());
        }
        let moved = match self.drive(budget_ns) {
            Ok(moved) => moved,
            Err(error) => {
                self.failed = Some(error.clone());
                return Err(error);
            }
        };
        let mut effects = std::mem::take(&mut self.pending);
        self.received_bytes = 0;
        effects.moved = moved || !effects.received.is_empty();
        Ok(effects)
    }

    /// Whether there is no work: no wakeup, no pending output and no due timer. This is the case in
    /// a turn of only reads.
    fn is_idle(&self) -> bool {
        let has_more = self.has_more || self.machine.has_ready() || self.pending.has_any();
        let due = self.machine.next_tick().min(self.next_release);
        let due = due.min(self.space_watch.next_measurement()).min(self.syncs.next_check());
        let due = due.min(self.lazy.sync_at.unwrap_or(Nanos::MAX)).min(self.pressures.next_check());
        !has_more
            && !self.runtime.has_rung()
            && self.node_clock.is_settled()
            && self.clock.monotonic_ns() < due
    }

    /// Peers and streams with bytes for `take_out`.
    pub fn outgoing(&mut self) -> Vec<(NodeId, u8)> {
        if self.links.is_empty() {
            return Vec::new();
        }
        let is_covered = self.node_clock.present(&*self.clock).is_some();
        let (now, due) = (self.clock.monotonic_ns(), &self.reports_due);
        let peers = self.node_clock.peers();
        let waiting = |link: &Link| {
            let peer = link.peer();
            let has_liveness = link.has_heartbeats() || due.get(&peer).is_some_and(|at| *at <= now);
            let is_acquainted = peers.is_acquainted(peer);
            let has_out = [STREAM_CONTROL, STREAM_BULK].map(|stream| {
                let has_liveness = has_liveness && stream == STREAM_CONTROL;
                let is_due = link.due_at(stream).is_some_and(|at| at <= now);
                let has_rest = is_due && (is_covered || link.has_clockless_messages(stream));
                (has_liveness || (is_acquainted && has_rest)).then_some((peer, stream))
            });
            has_out.into_iter().flatten()
        };
        self.links.values().flat_map(waiting).collect()
    }

    /// Runs one pass over the ready work; returns whether there was any.
    fn drive(&mut self, budget_ns: Nanos) -> Result<bool> {
        let start = self.clock.monotonic_ns();
        self.runtime.take_signal();
        let mut moved = false;
        self.has_more = loop {
            let now = self.clock.monotonic_ns();
            moved |= self.take_reports(now)?;
            // Before the clock, whose bound depends on the sync latency.
            self.check_sync_latencies(now);
            moved |= self.take_durable(now)?;
            moved |= self.take_clock_events(now);
            self.update_raft_time();
            moved |= self.watch_space(now);
            let had_ready = self.node_clock.is_settled() && self.take_ready(now)?;
            moved |= had_ready;
            let more = had_ready && (self.machine.has_ready() || self.runtime.has_rung());
            let is_over = now.saturating_sub(start) >= budget_ns;
            if !more || is_over || mutant!("second_poll_has_work") {
                break more;
            }
        };
        if self.lazy.sync_at.is_some_and(|at| at <= start) {
            self.sync_lazy_records();
        }
        moved |= self.release(start)?;
        self.watch_pressure(start);
        self.prepare_segment();
        Ok(moved)
    }

    /// Starts preallocating the log's next segment, if that is due.
    fn prepare_segment(&self) {
        if self.log.asks_for_segment() {
            let log = Arc::clone(&self.log);
            let incidents = Arc::clone(self.engine.incidents());
            let job = move || {
                if let Some(error) = log.prepare_segment() {
                    incidents.report_failure("preallocation of the log", &error);
                }
            };
            self.runtime.submit(Pool::Background, Box::new(job));
        }
    }

    fn take_reports(&mut self, now: Nanos) -> Result<bool> {
        let mut moved = false;
        for report in self.reports.take() {
            moved = true;
            match report {
                Report::Applied { gid, mark } if self.marks.contains_key(&gid) => {
                    self.applied(now, gid, mark);
                }
                Report::Applied { .. } => {} // The replica is being purged.
                Report::Snapshot(report) => self.on_snapshot_report(now, report)?,
                Report::Failed(error) => return Err(error),
            }
        }
        Ok(moved)
    }

    /// Passes the log's durable position to the machine and the clock.
    fn take_durable(&mut self, now: Nanos) -> Result<bool> {
        let mut moved = !self.log_moved.take().is_empty();
        if let Some(cause) = self.log.poisoned() {
            return Err(phantom_log::Error::Poisoned { cause }.into());
        }
        let durable = self.log.durable();
        self.machine.durable(now, durable);
        if let Some(bound) = self.node_clock.advance(&*self.clock, durable) {
            let bytes = encode_bound(bound);
            let record = Record::Node { slot: node_slot::HLC_BOUND, bytes: &bytes };
            let end = self.log.push(&[record])?;
            self.node_clock.extended(bound, end);
            moved = true;
        }
        Ok(moved)
    }

    /// Forwards clock events. A node whose clock must wait steps down in all groups.
    fn take_clock_events(&mut self, now: Nanos) -> bool {
        let events = self.node_clock.take_events();
        let moved = !events.is_empty();
        for event in events {
            if matches!(event, ClockEvent::Waits { .. }) {
                let gids: Vec<GroupId> = self.machine.groups().collect();
                for gid in gids {
                    // Refused in groups that this node does not lead.
                    let _ = self.machine.step_down(now, gid);
                }
            }
            // Report at once whether this node accepts messages.
            self.reports_due.values_mut().for_each(|at| *at = 0);
            self.pending.clock.push(event);
        }
        moved
    }

    /// Carries out one `Ready`; returns whether it had any work. Timers run even while a slow disk
    /// keeps the clock from issuing timestamps, but no read-index round starts.
    pub(super) fn take_ready(&mut self, now: Nanos) -> Result<bool> {
        // Collect Raft's output.
        let timestamp = self.node_clock.tick(&*self.clock);
        self.machine.tick(now);
        let view = LogView::new(&self.log);
        let ready = self.machine.ready(now, timestamp, &view);
        view.finish()?;
        if ready.is_empty() {
            return Ok(false);
        }
        let Ready { records, messages, committed, done, barriers, events } = ready;

        // Queue the records for the log's next group commit.
        if !records.is_empty() {
            let end = self.push_records(&records, now)?;
            self.space_watch.pushed(end);
            self.machine.pushed(end);
        }

        // Send the messages, without waiting for that commit.
        for (peer, parcel) in messages {
            let due_at = self.due_at(peer, &parcel, now);
            if let Some(link) = self.links.get_mut(&peer) {
                self.traffic.raft_messages += u64::from(matches!(parcel, Parcel::Group(_)));
                link.send_parcel_by(&parcel, due_at);
            }
        }

        // Apply the committed entries.
        for range in committed {
            self.apply(now, range)?;
        }

        // Keep the results and events for the caller.
        self.pending.done.extend(done);
        self.pending.barriers.extend(barriers);
        if events
            .iter()
            .any(|event| matches!(event, Event::MembersChanged { gid: GroupId::SYSTEM, .. }))
        {
            self.follow_voters();
        }
        self.pending.events.extend(events);
        Ok(true)
    }

    /// Applies committed entries at once if possible, or hands them to the apply worker.
    fn apply(&mut self, now: Nanos, range: Committed) -> Result<()> {
        let Committed { gid, first, .. } = range;
        let applied_index = self.applied_index(gid);
        let is_next = applied_index.next() == first && self.runtime.does_at_once();
        let mark = if is_next { self.applier.try_apply(range)? } else { None };
        match mark {
            Some(mark) => self.applied(now, gid, mark),
            None => self.applier.submit(range),
        }
        Ok(())
    }

    fn applied(&mut self, now: Nanos, gid: GroupId, mark: Mark) {
        self.marks.insert(gid, mark);
        if let Some(shared) = self.shared_marks.get(&gid) {
            shared.set(Some(mark));
        }
        self.machine.applied(now, gid, mark.index);
        if self.engine.has_frozen() {
            self.engine_worker.ring();
        }
    }

    /// Pushes records in the machine's order: a term and a commit index must precede their entries.
    fn push_records(&mut self, records: &[LogRecord], now: Nanos) -> Result<Lsn> {
        if records.iter().any(is_membership_record) {
            mark_membership(&self.log, &self.formation)?;
        }
        let encoded: Vec<_> = records.iter().flat_map(encode_record).collect();
        let queue: Vec<_> = encoded.iter().map(Encoded::as_record).collect();
        let is_lazy = self.lazy.delays_records(records, now);
        Ok(if is_lazy { self.log.push_lazily(&queue) } else { self.log.push(&queue) }?)
    }

    /// Releases the entries that all members hold and that are flushed to tables. If the log is
    /// over its size limit, entries are released even though a member lacks them, so that the
    /// member needs a snapshot. Returns whether a check was due.
    fn release(&mut self, now: Nanos) -> Result<bool> {
        if now < self.next_release {
            return Ok(false);
        }
        self.next_release = now + RELEASE_EVERY_NS;
        if self.reclaim_at.is_some_and(|at| at <= self.log.durable()) {
            // Reclaim for the previous check's releases: the new ones are not durable yet.
            self.reclaim_at = None;
            let engine = self.engine.clone();
            let job =
                move || _ = engine.incidents().ok("removal of log segments", reclaim(&engine));
            self.runtime.submit(Pool::Background, Box::new(job));
        }
        // Keep the entries after a snapshot, or a large one would be outdated once it is installed.
        let is_held_by_snapshot = self.has_running_snapshot(now) && !self.disk().is_short();
        let too_long = self.log.bytes() > self.log_bytes_max && !is_held_by_snapshot;
        if too_long {
            self.engine.freeze();
            self.engine_worker.ring();
        }

        // Release the flushed entries that all members have, or all flushed ones of an overlong
        // log.
        let gids: Vec<GroupId> = self.marks.keys().copied().collect();
        for gid in gids {
            let stream = Stream(gid.0);
            let mut flushed = LogIndex(self.engine.flushed_position(gid.0));
            if mutant!("released_above_the_flushed_position") {
                flushed = self.marks.get(&gid).map_or(flushed, |mark| mark.index);
            }
            let all_have = self.machine.all_have(gid).expect("the group has a local replica");
            let upto = if too_long { flushed } else { flushed.min(all_have) };
            // Tables may hold entries that the worker has not reported yet.
            let upto = upto.min(self.marks.get(&gid).map_or(upto, |mark| mark.index));
            let first = self.log.bounds(stream).first;
            let is_many = upto.0 + 1 >= first + self.release_entries;
            if !is_many && !self.log.leaves_segment(stream, upto.0) {
                continue;
            }
            if let Some(index) = self.engine.release(stream, gid.0, upto.0)? {
                assert!(index <= flushed.0, "{gid}: {index} released, {flushed} flushed");
                self.machine.released(gid, LogIndex(index));
                // A segment stays until the records that release it are durable.
                self.reclaim_at = Some(self.log.end());
            }
        }
        Ok(true)
    }

    /// How long `poll` will have no work, unless a worker or a command brings some.
    pub fn sleep_ns(&mut self) -> Nanos {
        if !self.node_clock.is_settled() {
            // The machine's pending output must wait for the clock.
            return CLOCK_POLL_NS;
        }
        let has_more = self.has_more || self.machine.has_ready();
        if has_more && !mutant!("second_poll_has_work") {
            return 0;
        }
        let now = self.clock.monotonic_ns();
        // Output that is already due needs no timer: its link takes it when it can.
        let due = |link: &Link| [STREAM_CONTROL, STREAM_BULK].map(|stream| link.due_at(stream));
        let queued = self.links.values().flat_map(due).flatten();
        let output = self.reports_due.values().copied().chain(queued).filter(|at| *at > now);
        let output = output.chain(self.lazy.sync_at).min().unwrap_or(Nanos::MAX);
        let next = self
            .machine
            .next_tick()
            .min(self.next_release)
            .min(self.space_watch.next_measurement());
        let left = next.min(output).min(self.pressures.next_check()).saturating_sub(now);
        let is_covered = self.node_clock.present(&*self.clock).is_some();
        if is_covered { left } else { left.min(CLOCK_POLL_NS) }
    }
}

/// Reclaims log segments. Slots that alone pin a segment are rewritten, and it is removed once they
/// are durable.
fn reclaim(engine: &Engine) -> phantom_lsm::Result<()> {
    while engine.reclaim()?.moved > 0 {
        engine.log().commit(engine.log().end(), Level::Durable)?;
    }
    Ok(())
}

/// Whether a record concerns member lists or snapshots, which older releases cannot read.
fn is_membership_record(record: &LogRecord) -> bool {
    match record {
        LogRecord::Append { entries, .. } => {
            entries.iter().any(|entry| entry.data.first() == Some(&MEMBERS_KIND))
        }
        LogRecord::Installing { .. } | LogRecord::Installed { .. } => true,
        LogRecord::State { .. } | LogRecord::Support(_) => false,
    }
}

/// A record of the machine in the log's terms.
enum Encoded<'a> {
    Support(Vec<u8>),
    State(Stream, Vec<u8>),
    Append(Stream, LogIndex, Vec<Entry<'a>>),
    Release(Stream, Position),
    Installing(Stream, bool),
}

impl Encoded<'_> {
    fn as_record(&self) -> Record<'_> {
        match self {
            Self::Support(bytes) => Record::Node { slot: node_slot::SUPPORT, bytes },
            Self::State(stream, bytes) => {
                Record::State { stream: *stream, slot: group_slot::HARD_STATE, bytes }
            }
            Self::Append(stream, first, entries) => {
                Record::Append { stream: *stream, first: first.0, entries }
            }
            Self::Release(stream, at) => {
                Record::Release { stream: *stream, index: at.index.0, term: at.term.0 }
            }
            Self::Installing(stream, is_installing) => {
                let bytes = if *is_installing { &[1] } else { &[0] };
                Record::State { stream: *stream, slot: group_slot::INSTALLING, bytes }
            }
        }
    }
}

/// Encodes a Raft log record. An append of over `RECORD_BYTES` is split into several.
fn encode_record<'a>(record: &'a LogRecord) -> Vec<Encoded<'a>> {
    match record {
        LogRecord::Support(state) => vec![Encoded::Support(encode_support(state))],
        LogRecord::State { gid, state } => {
            vec![Encoded::State(Stream(gid.0), encode_hard_state(state))]
        }
        LogRecord::Installing { gid } => vec![Encoded::Installing(Stream(gid.0), true)],
        LogRecord::Installed { gid, at, truncates } => {
            let stream = Stream(gid.0);
            let truncation = truncates.then(|| Encoded::Append(stream, at.index, Vec::new()));
            let end = [Encoded::Release(stream, *at), Encoded::Installing(stream, false)];
            truncation.into_iter().chain(end).collect()
        }
        LogRecord::Append { gid, entries } => {
            let mut parts = Vec::new();
            let mut rest = entries.as_slice();
            while let Some(head) = rest.first() {
                let mut bytes = 0;
                let fits = rest.iter().take_while(|entry| {
                    bytes += entry.data.len();
                    bytes <= RECORD_BYTES
                });
                let (part, after) = rest.split_at(fits.count().max(1));
                let entry = |e: &'a phantom_raft::Entry| Entry::shared(e.term.0, &e.data);
                let list = part.iter().map(entry).collect();
                parts.push(Encoded::Append(Stream(gid.0), head.index, list));
                rest = after;
            }
            parts
        }
    }
}

//! Monitors the disk's free space, and restricts writes and leadership when it is low.
//!
//! Part of the disk is a *reserve* for flushes, compactions, terms and votes. A worker measures
//! free space four times a second and whenever the log has grown by a fraction of the reserve; no
//! write waits for it. Below the reserve (`Short`), only entries that free space are proposed, and
//! other nodes are notified. Below half of it (`Scarce`) nothing is proposed, and below a quarter
//! (`None`) leaders' entries are not stored either. Leaving a level takes an extra eighth of the
//! reserve, so that one temporary file cannot make the level flap.
//!
//! A full node transfers the leadership of its groups, once proposals in flight are answered and a
//! member with enough space has caught up. If it is elected again, it keeps leading for a while.

use std::io;
use std::sync::Arc;

use phantom_base::{GroupId, Lsn, Map, Nanos, mark};
use phantom_lsm::{Incidents, disk_reserve};
use phantom_raft::FreeSpace;
use phantom_runtime::{Mailbox, Pool, Runtime};
use phantom_vfs::{Space, Vfs};

use super::Replication;

/// The interval between measurements.
const MEASURE_EVERY_NS: Nanos = 250_000_000;
/// Free space is measured early once the log has grown by this fraction of the reserve.
const MEASURE_DIVISOR: u64 = 64;
/// Below the reserve divided by this, not even deletes are proposed.
const SCARCE_DIVISOR: u64 = 2;
/// Below the reserve divided by this, the node stores no entry of a leader.
const NONE_DIVISOR: u64 = 4;
/// The extra fraction of the reserve that must be free to leave a level.
const MARGIN_DIVISOR: u64 = 8;
/// How long writes wait for a leadership to be handed over before they are refused.
const LEAVE_NS: Nanos = 2_000_000_000;
/// How long this node keeps leading if it is elected again after a transfer.
const KEEP_NS: Nanos = 10_000_000_000;

/// The disk's last measured state; sizes in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DiskReport {
    /// The free space level.
    pub free_space: FreeSpace,
    /// The free space.
    pub free: u64,
    /// The disk's size.
    pub total: u64,
    /// The space reserved for the node itself.
    pub reserve: u64,
}

impl DiskReport {
    /// Whether free space is below the reserve.
    pub fn is_short(&self) -> bool {
        self.free_space != FreeSpace::Enough
    }

    /// The report after a measurement.
    fn after(&self, space: Space, configured_reserve: Option<u64>) -> Self {
        let Space { free, total } = space;
        let reserve = disk_reserve(configured_reserve, total);
        let margin = |is_in: bool| if is_in { reserve / MARGIN_DIVISOR } else { 0 };
        let free_space = if free
            < reserve / NONE_DIVISOR + margin(self.free_space == FreeSpace::None)
        {
            FreeSpace::None
        } else if free < reserve / SCARCE_DIVISOR + margin(self.free_space <= FreeSpace::Scarce) {
            FreeSpace::Scarce
        } else if free < reserve + margin(self.is_short()) {
            FreeSpace::Short
        } else {
            FreeSpace::Enough
        };
        Self { free_space, free, total, reserve }
    }
}

/// A group that this node should no longer lead.
#[derive(Clone, Copy, Debug, Default)]
struct PendingTransfer {
    /// Since when a transfer target has existed.
    since: Option<Nanos>,
    /// No new transfer starts before this time.
    kept_until: Nanos,
}

/// Watches one disk.
pub(super) struct SpaceWatch {
    fs: Arc<dyn Vfs>,
    configured_reserve: Option<u64>,
    report: DiskReport,
    measurements: Mailbox<io::Result<Space>>,
    is_measuring: bool,
    next_measurement: Nanos,
    /// The log's end at the last measurement, and now.
    measured_log_end: Lsn,
    log_end: Lsn,
    leaving: Map<GroupId, PendingTransfer>,
}

impl SpaceWatch {
    /// Takes the first measurement. `configured_reserve` overrides the reserve derived from the disk's size.
    pub fn open(
        fs: Arc<dyn Vfs>,
        configured_reserve: Option<u64>,
        runtime: &Runtime,
    ) -> phantom_lsm::Result<Self> {
        let unknown = DiskReport { free_space: FreeSpace::Enough, free: 0, total: 0, reserve: 0 };
        let space = fs
            .space()
            .map_err(|error| phantom_lsm::Error::io("read the disk's free space", &error))?;
        let report = unknown.after(space, configured_reserve);
        Ok(Self {
            fs,
            configured_reserve,
            report,
            measurements: runtime.mailbox(),
            is_measuring: false,
            next_measurement: 0,
            measured_log_end: Lsn(0),
            log_end: Lsn(0),
            leaving: Map::new(),
        })
    }

    pub fn report(&self) -> DiskReport {
        self.report
    }

    /// When to measure next; never while a measurement is running.
    pub fn next_measurement(&self) -> Nanos {
        if self.is_measuring { Nanos::MAX } else { self.next_measurement }
    }

    /// Records the log's new end.
    pub fn pushed(&mut self, end: Lsn) {
        self.log_end = self.log_end.max(end);
    }

    /// Takes a measurement's result and starts the next if it is due; returns whether it did
    /// either.
    fn poll(&mut self, now: Nanos, runtime: &Runtime, incidents: &Incidents) -> bool {
        let mut moved = false;
        for space in self.measurements.take() {
            moved = true;
            self.is_measuring = false;
            match space {
                Ok(space) => self.report = self.report.after(space, self.configured_reserve),
                // Keep the last report: a disk that fails here will soon fail in other ways.
                Err(error) => {
                    mark!("disk_did_not_tell_its_space");
                    incidents.report_failure("check of free space", &error);
                }
            }
        }
        let grown = self.log_end.0.saturating_sub(self.measured_log_end.0);
        let is_due = now >= self.next_measurement || grown > self.report.reserve / MEASURE_DIVISOR;
        if is_due && !self.is_measuring {
            self.is_measuring = true;
            self.next_measurement = now + MEASURE_EVERY_NS;
            self.measured_log_end = self.log_end;
            let (fs, measurements) = (Arc::clone(&self.fs), self.measurements.clone());
            runtime.submit(Pool::Background, Box::new(move || measurements.post(fs.space())));
            moved = true;
        }
        moved
    }
}

impl Replication {
    /// The current report on the node's disk.
    pub fn disk(&self) -> DiskReport {
        self.space_watch.report()
    }

    /// Whether this node's disk is full and it is about to transfer the group's leadership, or may
    /// do so once the members report their free space. A refused write can then be retried on the
    /// new leader.
    pub fn is_leaving(&mut self, gid: GroupId) -> bool {
        let now = self.clock.monotonic_ns();
        let leaving = self.space_watch.leaving.get(&gid).copied().unwrap_or_default();
        let in_time = leaving.since.is_none_or(|since| now < since + LEAVE_NS);
        let has_transfer_target =
            in_time && now >= leaving.kept_until && self.machine.has_transfer_target(now, gid);
        self.disk().is_short() && (has_transfer_target || self.machine.awaits_space(now, gid))
    }

    /// Measures free space if due and acts on it; returns whether there was any work.
    pub(super) fn watch_space(&mut self, now: Nanos) -> bool {
        let before = self.disk().free_space;
        let moved = self.space_watch.poll(now, &self.runtime, self.engine.incidents());
        if self.disk().free_space != before {
            self.space_changed();
        }
        if self.disk().is_short() {
            self.hand_over(now);
        }
        moved
    }

    /// Publishes a new free space level. On a full disk it also flushes, so that log entries can be
    /// released.
    pub(super) fn space_changed(&mut self) {
        let report = self.disk();
        self.machine.set_space(report.free_space);
        self.pending.disk = Some(report);
        if report.is_short() {
            self.flush();
        } else {
            self.space_watch.leaving.clear();
        }
    }

    /// Starts a flush of the memtable, however little it holds.
    pub fn flush(&mut self) {
        self.engine.freeze();
        self.engine_worker.ring();
        // The frozen memtable may raise the pressure, and the caller may sleep before the next turn.
        self.watch_pressure(self.clock.monotonic_ns());
    }

    fn hand_over(&mut self, now: Nanos) {
        let gids: Vec<GroupId> = self.machine.groups().collect();
        for gid in gids {
            let has_transfer_target = self.machine.has_transfer_target(now, gid);
            let leaving = self.space_watch.leaving.entry(gid).or_default();
            if !has_transfer_target {
                leaving.since = None;
                continue;
            }
            leaving.since.get_or_insert(now);
            if now >= leaving.kept_until && self.machine.may_hand_over(now, gid) {
                *leaving = PendingTransfer { since: None, kept_until: now + KEEP_NS };
                mark!("full_leader_handed_over");
                let led = self.machine.leave(now, gid);
                assert_eq!(led, Ok(()), "{gid}: only a leader has a transfer target");
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn leaving_a_level_takes_more_free_space_than_entering_it() {
        const MIB: u64 = 1 << 20;
        let mut report =
            DiskReport { free_space: FreeSpace::Enough, free: 0, total: 0, reserve: 0 };
        // 700 MiB: the reserve is 256 MiB, a quarter of it 64, an eighth 32.
        let steps = [
            (300, FreeSpace::Enough),
            (256, FreeSpace::Enough),
            (255, FreeSpace::Short),
            (287, FreeSpace::Short),
            (288, FreeSpace::Enough),
            (128, FreeSpace::Short),
            (127, FreeSpace::Scarce),
            (159, FreeSpace::Scarce),
            (160, FreeSpace::Short),
            (64, FreeSpace::Scarce),
            (63, FreeSpace::None),
            (95, FreeSpace::None),
            (96, FreeSpace::Scarce),
            (10, FreeSpace::None),
            (287, FreeSpace::Short),
            (10, FreeSpace::None),
            (288, FreeSpace::Enough),
        ];
        for (free, free_space) in steps {
            let space = Space { free: free * MIB, total: 700 * MIB };
            report = report.after(space, None);
            assert_eq!(
                (report.free_space, report.reserve),
                (free_space, 256 * MIB),
                "{free} MiB are free"
            );
        }
        let space = Space { free: 5, total: 700 * MIB };
        assert_eq!(
            report.after(space, Some(0)).free_space,
            FreeSpace::Enough,
            "no reserve was wanted"
        );
    }
}

//! Adapts to the sync latency of the members' logs.
//!
//! Votes wait for syncs, so elections allow for the members' median latency: uniformly slow disks
//! must not look like failures. A leader that alone is slow steps down, because every write also
//! waits for the leader's own sync. It leads again only if no other member takes over.

use phantom_base::{GroupId, Map, Nanos, mark};

use super::Replication;

/// The interval between checks.
const CHECK_EVERY_NS: Nanos = 50_000_000;
/// Slower syncs than this do not lengthen elections any more.
const PACE_MAX_NS: Nanos = 2_000_000_000;
/// A node is an outlier if its syncs take this many times the median.
const SLOW_TIMES: u64 = 4;
/// Syncs faster than this never make a node an outlier.
const SLOW_FROM_NS: Nanos = 200_000_000;
/// A single pending sync marks the disk as slow after this long. By then the other members, which
/// sync their clock bounds twice a second, have reported whether they are slow too.
const STALL_NS: Nanos = 1_500_000_000;
/// How long this node keeps leading if it is elected again after stepping down.
const KEEP_NS: Nanos = 10_000_000_000;

/// Monitors the log's sync latency.
#[derive(Debug, Default)]
pub(super) struct SyncWatch {
    next_check: Nanos,
    recent_ns: Nanos,
    kept_until: Map<GroupId, Nanos>,
}

impl SyncWatch {
    /// When the next check is due.
    pub fn next_check(&self) -> Nanos {
        self.next_check
    }
}

/// The median; the upper one for an even count.
fn median(mut times: Vec<Nanos>) -> Nanos {
    times.sort_unstable();
    times.get(times.len() / 2).copied().unwrap_or_default()
}

impl Replication {
    /// The longest of the log's latest syncs, as of the last check.
    pub fn recent_sync_ns(&self) -> Nanos {
        self.syncs.recent_ns
    }

    /// Checks the members' sync latencies if due, and acts on them.
    pub(super) fn check_sync_latencies(&mut self, now: Nanos) {
        if now < self.syncs.next_check {
            return;
        }
        self.syncs.next_check = now + CHECK_EVERY_NS;
        let pace = self.log.pace(now);
        self.syncs.recent_ns = pace.recent;
        // Include recent syncs: members do not all notice at once that their disks have become
        // slow.
        self.node_clock.set_sync(pace.usual.max(pace.recent));
        self.update_silence(pace.pending);
        let median_sync_ns = median(self.node_clock.syncs(now));
        self.machine.set_sync(median_sync_ns.min(PACE_MAX_NS));
        let own_sync_ns = if pace.pending >= STALL_NS { pace.pending } else { pace.usual };
        if own_sync_ns >= SLOW_FROM_NS && own_sync_ns > SLOW_TIMES.saturating_mul(median_sync_ns) {
            self.step_down_for_faster_member(now);
        }
    }

    fn step_down_for_faster_member(&mut self, now: Nanos) {
        let gids: Vec<GroupId> = self.machine.groups().collect();
        for gid in gids {
            let is_kept = self.syncs.kept_until.get(&gid).is_some_and(|until| now < *until);
            // Step down rather than transfer: while the disk hangs, no entries can be sent to a
            // target.
            if !is_kept && self.machine.has_successor(now, gid) {
                mark!("slow_leader_gave_up");
                self.syncs.kept_until.insert(gid, now + KEEP_NS);
                let led = self.machine.step_down(now, gid);
                assert_eq!(led, Ok(()), "{gid}: only a leader has a successor");
            }
        }
    }
}

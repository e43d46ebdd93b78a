//! Measures the sync latency that the log's callers see, and paces slow syncs.
//!
//! A *turn* is one measured interval (unrelated to a turn of the reactor). It begins when a sync is requested
//! and none is pending, or when the previous turn ends with requests left. It ends when a sync completes. So
//! a turn is one sync on a busy log, and a write plus its sync on an idle one.
//!
//! When syncs are slow, the log pauses briefly after each. The callers that were just acknowledged
//! are about to push again, and would otherwise wait for two syncs.

use std::collections::VecDeque;

use phantom_base::{Histogram, Nanos};

/// The window of the median: one slow sync does not move it, and five do.
const TURNS: usize = 9;
/// How many of the latest turns count as recent.
const RECENT: usize = 3;

/// The sync latency below which the log does not pause.
const PAUSE_FROM_NS: Nanos = 50_000_000;
/// A pause is the median turn divided by this, and at most `PAUSE_MAX_NS`.
const PAUSE_PART: u64 = 25;
const PAUSE_MAX_NS: Nanos = 40_000_000;

/// The sync latencies that `Log::pace` reports, in nanoseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SyncLatencies {
    /// The median of the last turns.
    pub usual: Nanos,
    /// The longest of the latest few turns and the current one; shows a recent slowdown.
    pub recent: Nanos,
    /// The duration of the current turn so far; 0 if no sync is pending.
    pub pending: Nanos,
}

#[derive(Debug, Default)]
pub(crate) struct Pace {
    turns: VecDeque<Nanos>,
    since: Option<Nanos>,
    ended_at: Nanos,
    /// All turns so far.
    pub all: Histogram,
}

impl Pace {
    /// Records that a sync was requested.
    pub fn wanted(&mut self, now: Nanos) {
        self.since.get_or_insert(now);
    }

    /// Records that a sync completed.
    pub fn synced(&mut self, now: Nanos) {
        self.ended_at = now;
        if let Some(since) = self.since.take() {
            let took_ns = now.saturating_sub(since);
            self.all.add(took_ns);
            self.turns.push_back(took_ns);
            if self.turns.len() > TURNS {
                self.turns.pop_front();
            }
        }
    }

    /// The time at which the pause after the last sync ends; 0 if syncs are fast.
    pub fn rests_until(&self) -> Nanos {
        let usual = self.usual();
        if usual < PAUSE_FROM_NS {
            return 0;
        }
        self.ended_at + (usual / PAUSE_PART).min(PAUSE_MAX_NS)
    }

    pub fn report(&self, now: Nanos) -> SyncLatencies {
        let pending = self.since.map_or(0, |since| now.saturating_sub(since));
        let last = self.turns.iter().rev().take(RECENT).copied().max().unwrap_or_default();
        SyncLatencies { usual: self.usual(), recent: last.max(pending), pending }
    }

    fn usual(&self) -> Nanos {
        let mut turns: Vec<_> = self.turns.iter().copied().collect();
        turns.sort_unstable();
        turns.get(turns.len() / 2).copied().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_median_ignores_one_slow_sync_but_not_five() {
        let mut pace = Pace::default();
        let mut now = 0;
        let mut turn = |pace: &mut Pace, takes: Nanos| {
            pace.wanted(now);
            pace.wanted(now + takes / 2);
            now += takes;
            let pending = pace.report(now).pending;
            pace.synced(now);
            pending
        };
        assert!((0..TURNS).all(|_| turn(&mut pace, 2) == 2));
        assert_eq!(turn(&mut pace, 500), 500, "it began with what was wanted first");
        assert_eq!(pace.report(9_999), SyncLatencies { usual: 2, recent: 500, pending: 0 });
        assert!((0..4).all(|_| turn(&mut pace, 500) == 500));
        assert_eq!(pace.report(9_999), SyncLatencies { usual: 500, recent: 500, pending: 0 });
    }

    #[test]
    fn the_log_pauses_only_after_slow_syncs() {
        const MS: Nanos = 1_000_000;
        let mut pace = Pace::default();
        for (takes, pause) in
            [(MS, 0), (50 * MS, 2 * MS), (500 * MS, 20 * MS), (9_000 * MS, 40 * MS)]
        {
            for _ in 0..TURNS {
                pace.wanted(0);
                pace.synced(takes);
            }
            assert_eq!(pace.rests_until().saturating_sub(takes), pause);
        }
    }
}

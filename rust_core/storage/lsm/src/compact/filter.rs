//! The compaction filter: a flush or compaction drops only entries that no read could return.
//!
//! *Boundaries* are the sequence numbers that reads use: those of the registered snapshots and the
//! current one. Every later read uses one at or above the current one.
//!
//! - Of the writes to one key between the same two boundaries, only the newest is kept.
//! - A delete in a plain keyspace is dropped if all boundaries see it and no deeper level has the
//!   key.
//! - For each logical key, the newest version at or below the collection timestamp is kept, unless
//!   it is a tombstone and no deeper level has the key. Older versions are dropped if the oldest
//!   boundary sees the version that shadows them. A key's versions are applied in timestamp order.
//! - Void versions, which no read sees, are dropped at once and shadow nothing.
//! - In unwanted and expired spans, all versions up to the span's timestamp are dropped if the
//!   oldest boundary sees them.
//! - In a span that is being purged, everything is dropped: no read of it is left.
//!
//! The filter receives entries in key order, newest first, and never reads values.

use std::sync::Arc;

use phantom_base::Map;

use super::unwanted::{DroppableSpans, Purged};
use crate::key;
use crate::table::Table;

/// The garbage collection settings of one keyspace.
#[derive(Clone, Debug, Default)]
pub(crate) struct Garbage {
    /// Sorted by their spans.
    pub rules: Arc<Vec<GcRule>>,
    /// Whether the spans of any two rules overlap. Those of shards do not.
    pub has_overlaps: bool,
    /// Counts the changes of `rules`, and the purges.
    pub epoch: u64,
    /// The void timestamps of all rules, each with the first epoch that has it.
    pub void_since: Arc<Map<u64, u64>>,
    pub unwanted: DroppableSpans,
    /// Like `unwanted`, with its own timestamp, for data whose retention period has ended.
    pub expired: DroppableSpans,
    pub purged: Vec<Purged>,
}

impl Garbage {
    /// Adds a rule, in place of one with the same span.
    pub fn set_rule(&mut self, rule: GcRule) {
        let rules = Arc::make_mut(&mut self.rules);
        let position = rules
            .binary_search_by_key(&(&rule.start, &rule.end), |other| (&other.start, &other.end));
        let before = position.map_or(&[][..], |at| &rules[at].void);
        if *before != *rule.void {
            let since = Arc::make_mut(&mut self.void_since);
            for removed in before.iter().filter(|range| rule.void.binary_search(range).is_err()) {
                since.remove(removed);
            }
            for void in &*rule.void {
                since.entry(*void).or_insert(self.epoch + 1);
            }
        }
        match position {
            Ok(at) => rules[at] = rule,
            Err(at) => {
                rules.insert(at, rule);
                let mut neighbours = rules.windows(2).skip(at.saturating_sub(1)).take(2);
                self.has_overlaps |= neighbours.any(|pair| !pair[0].ends_before(&pair[1]));
            }
        }
    }

    /// Whether the newest versions of a table have become void since it was written.
    pub fn has_voided(&self, table: &Table) -> bool {
        self.void_since.get(&table.properties.newest).is_some_and(|epoch| table.epoch < *epoch)
    }

    /// The timestamp up to which all versions of a key are dropped, if there is one.
    fn gone_below(&self, logical: &[u8]) -> Option<u64> {
        self.unwanted.droppable_up_to(logical).max(self.expired.droppable_up_to(logical))
    }
}

/// The garbage collection rule of a span: versions that are shadowed at `below` are garbage, and so
/// are void versions at any timestamp.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct GcRule {
    pub start: Option<Vec<u8>>,
    pub end: Option<Vec<u8>>,
    pub below: u64,
    /// No read sees versions of these timestamps; sorted.
    pub void: Arc<[u64]>,
}

impl GcRule {
    pub fn covers(&self, logical: &[u8]) -> bool {
        self.start.as_deref().is_none_or(|start| logical >= start)
            && self.end.as_deref().is_none_or(|end| logical < end)
    }

    fn ends_before(&self, next: &Self) -> bool {
        self.end.as_ref().zip(next.start.as_ref()).is_some_and(|(end, start)| end <= start)
    }
}

/// The rules that cover the current key. Keys ascend, so each rule is opened and closed once.
#[derive(Default)]
struct OpenRules {
    /// The number of rules that have begun.
    begun: usize,
    open: Vec<GcRule>,
    /// The comparisons of a key with a rule so far.
    comparisons: u64,
}

impl OpenRules {
    /// Moves to a key. Returns whether the rules that cover it differ from those of the previous key.
    fn advance(&mut self, garbage: &Garbage, logical: &[u8]) -> bool {
        let count = self.open.len();
        self.comparisons += count as u64;
        self.open.retain(|rule| rule.covers(logical));
        let has_closed = self.open.len() < count;
        let rest = garbage.rules.get(self.begun..).unwrap_or_default();
        let mut has_begun = |rule: &GcRule| {
            self.comparisons += 1;
            rule.start.as_deref().is_none_or(|start| start <= logical)
        };
        if !rest.first().is_some_and(&mut has_begun) {
            return has_closed;
        }
        let (begun, _) = rest.split_at(rest.partition_point(has_begun));
        self.begun += begun.len();
        // Of disjoint rules only the last can cover the key, so those of idle shards are not visited.
        let (_, candidates) =
            begun.split_at(if garbage.has_overlaps { 0 } else { begun.len() - 1 });
        self.comparisons += candidates.len() as u64;
        self.open.extend(candidates.iter().filter(|rule| rule.covers(logical)).cloned());
        has_closed || self.open.len() != count
    }
}

/// The filter's decision for an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    Drop,
    Keep,
    /// Keep it with sequence number 0: every read sees it and nothing older is left.
    KeepAsOldest,
}

pub(crate) struct Filter {
    boundaries: Vec<u64>,
    versioned: bool,
    garbage: Garbage,
    rules: OpenRules,
    key: Vec<u8>,
    /// The boundary that the last kept write of `key` belongs to.
    last_boundary: Option<u64>,
    logical: Vec<u8>,
    /// The timestamps that no read of `logical` sees.
    void: Arc<[u64]>,
    /// The collection timestamp for `logical`, if a rule covers it.
    below: Option<u64>,
    hides_older: bool,
    /// The timestamp up to which all versions of `logical` are dropped.
    gone_below: Option<u64>,
    started: bool,
}

impl Filter {
    /// Creates a filter. `boundaries` must be sorted and not empty.
    pub fn new(boundaries: Vec<u64>, versioned: bool, garbage: Garbage) -> Self {
        assert!(
            boundaries.is_sorted() && !boundaries.is_empty(),
            "invalid boundaries {boundaries:?}"
        );
        Self {
            boundaries,
            versioned,
            garbage,
            rules: OpenRules::default(),
            key: Vec::new(),
            last_boundary: None,
            logical: Vec::new(),
            void: Arc::default(),
            below: None,
            hides_older: false,
            gone_below: None,
            started: false,
        }
    }

    /// The comparisons of a key with a collection rule so far.
    pub fn rule_comparisons(&self) -> u64 {
        self.rules.comparisons
    }

    /// Decides whether to keep the next entry. `is_bottom` means that no deeper level has its
    /// logical key.
    pub fn decide(&mut self, key: &[u8], tag: u64, is_bottom: bool) -> Verdict {
        let seq = key::seq_of(tag);
        let class = self.boundaries.iter().copied().find(|boundary| *boundary >= seq);
        let oldest = self.boundaries.first().copied();
        let logical = key::logical(key, self.versioned);
        if self.garbage.purged.iter().any(|purged| purged.has(logical)) {
            return Verdict::Drop;
        }

        // Look up the collection rules once for each logical key.
        if !self.started || logical != self.logical {
            self.logical.clear();
            self.logical.extend_from_slice(logical);
            self.hides_older = false;
            self.gone_below = self.garbage.gone_below(logical);
            if self.rules.advance(&self.garbage, logical) {
                let rules = self.rules.open.iter();
                self.below = rules.clone().map(|rule| rule.below).max();
                let void = rules.map(|rule| &rule.void).find(|void| !void.is_empty());
                self.void = void.cloned().unwrap_or_default();
            }
        }

        // Drop void versions and shadowed writes.
        if !self.void.is_empty() && self.void.binary_search(&key::split(key).1).is_ok() {
            self.started = true;
            return Verdict::Drop;
        }
        if self.started && key == self.key {
            // A newer write of the key lies between the same boundaries, so no read sees this one.
            if class.is_some() && class == self.last_boundary {
                return Verdict::Drop;
            }
        } else {
            self.key.clear();
            self.key.extend_from_slice(key);
        }
        self.started = true;
        self.last_boundary = class;

        // Only entries at or below the oldest snapshot boundary can be garbage.
        if class.is_none() || class != oldest {
            return Verdict::Keep;
        }
        let is_dropped = if self.versioned {
            self.is_garbage(key, tag, is_bottom)
        } else {
            key::is_delete(tag) && is_bottom
        };
        match is_dropped {
            true => Verdict::Drop,
            false if is_bottom => Verdict::KeepAsOldest,
            false => Verdict::Keep,
        }
    }

    /// Whether a version that all boundaries see can be dropped.
    fn is_garbage(&mut self, key: &[u8], tag: u64, is_bottom: bool) -> bool {
        let timestamp = key::split(key).1;
        if self.hides_older || self.gone_below.is_some_and(|below| timestamp <= below) {
            return true;
        }
        if self.below.is_none_or(|below| timestamp > below) {
            return false;
        }
        self.hides_older = true;
        key::is_delete(tag) && is_bottom
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::OpKind::{Delete, Put};
    use crate::key::{Target, tag};
    use Verdict::{Drop, Keep, KeepAsOldest};

    fn of(rules: Vec<GcRule>) -> Garbage {
        Garbage { rules: rules.into(), ..Garbage::default() }
    }

    #[test]
    fn a_key_is_compared_with_the_rule_of_its_own_shard_only() {
        let mut garbage = Garbage::default();
        for shard in (0..1_024_u16).rev() {
            let [start, end] = [shard, shard + 1].map(|number| Some(number.to_be_bytes().to_vec()));
            garbage.set_rule(GcRule { start, end, below: shard.into(), void: Arc::default() });
        }
        let mut filter = Filter::new(vec![9], true, garbage);
        for (shard, below) in [(3_u16, Some(3)), (4, Some(4)), (900, Some(900)), (2_000, None)] {
            for row in 0..3 {
                let key = Target::versioned(&[&shard.to_be_bytes()[..], &[row]].concat(), 1);
                filter.decide(key.as_bytes(), tag(1, Put), false);
                assert_eq!((filter.below, filter.rules.open.len()), (below, below.iter().len()));
                assert_eq!(filter.rules.begun, 1_024.min(usize::from(shard) + 1));
            }
        }
    }

    #[test]
    fn a_wide_rule_covers_the_keys_after_a_narrow_one_inside_it() {
        let spans = [(b"a", b"z", 7), (b"b", b"c", 9), (b"d", b"e", 9)];
        for order in [[0, 1, 2], [1, 2, 0]] {
            let mut garbage = Garbage::default();
            for (start, end, below) in order.map(|at| spans[at]) {
                let (start, end) = (Some(start.to_vec()), Some(end.to_vec()));
                garbage.set_rule(GcRule { start, end, below, void: Arc::default() });
            }
            let mut filter = Filter::new(vec![9], true, garbage);
            filter.decide(Target::versioned(b"k", 1).as_bytes(), tag(1, Put), false);
            assert_eq!(filter.below, Some(7));
        }
    }

    #[test]
    fn only_the_newest_write_between_two_boundaries_is_kept() {
        let mut filter = Filter::new(vec![5, 10], false, Garbage::default());
        let judged: Vec<_> =
            [12, 11, 9, 7, 5, 3].map(|seq| filter.decide(b"k", tag(seq, Put), false)).into();
        assert_eq!(judged, [Keep, Keep, Keep, Drop, Keep, Drop]);
    }

    #[test]
    fn a_delete_is_dropped_only_at_the_bottom_and_below_every_snapshot() {
        for (seq, is_bottom, wanted) in
            [(3, true, Drop), (3, false, Keep), (7, true, Keep), (12, true, Keep)]
        {
            let mut filter = Filter::new(vec![5, 10], false, Garbage::default());
            assert_eq!(filter.decide(b"k", tag(seq, Delete), is_bottom), wanted, "{seq}");
            assert_eq!(filter.decide(b"k", tag(1, Put), is_bottom) == Drop, seq == 3);
        }
    }

    #[test]
    fn shadowed_versions_and_tombstones_at_the_bottom_are_collected() {
        let rule = |below| {
            let void = Arc::default();
            vec![GcRule { start: None, end: Some(b"m".to_vec()), below, void }]
        };
        let judge = |gc, key: &[u8], kind, boundary| -> Vec<Verdict> {
            let mut filter = Filter::new(vec![boundary], true, of(gc));
            let kinds = [(30, Put), (20, kind), (10, Put), (5, Put)];
            let keys = kinds.map(|(ts, kind)| (Target::versioned(key, ts), tag(ts, kind)));
            keys.iter().map(|(k, t)| filter.decide(k.as_bytes(), *t, true)).collect()
        };
        assert_eq!(judge(rule(25), b"k", Put, 99), [KeepAsOldest, KeepAsOldest, Drop, Drop]);
        assert_eq!(judge(rule(25), b"k", Delete, 99), [KeepAsOldest, Drop, Drop, Drop]);
        assert_eq!(judge(rule(25), b"z", Put, 99), [KeepAsOldest; 4], "outside of the span");
        assert_eq!(judge(rule(4), b"k", Put, 99), [KeepAsOldest; 4]);
        assert_eq!(judge(rule(25), b"k", Put, 10), [Keep, Keep, KeepAsOldest, Drop]);
    }

    #[test]
    fn an_unwanted_span_drops_old_versions_that_every_snapshot_sees() {
        let judge = |key: &[u8], boundary| {
            let unwanted = DroppableSpans::new(vec![((b"k".to_vec(), b"l".to_vec()), 20)]);
            let garbage = Garbage { unwanted, ..Garbage::default() };
            let mut filter = Filter::new(vec![boundary], true, garbage);
            [30, 20, 10].map(|ts| {
                let key = Target::versioned(key, ts);
                filter.decide(key.as_bytes(), tag(ts, Put), false)
            })
        };
        assert_eq!(judge(b"k1", 99), [Keep, Drop, Drop]);
        assert_eq!(judge(b"k1", 15), [Keep, Keep, Drop], "a snapshot is older");
        assert_eq!(judge(b"l", 99), [Keep; 3]);
    }

    #[test]
    fn an_expired_span_has_its_own_timestamp() {
        let span = |start: &[u8], end: &[u8], below| vec![((start.to_vec(), end.to_vec()), below)];
        let (unwanted, expired) =
            (DroppableSpans::new(span(b"k", b"l", 20)), DroppableSpans::new(span(b"e", b"f", 10)));
        let garbage = Garbage { unwanted, expired, ..Garbage::default() };
        let mut filter = Filter::new(vec![99], true, garbage);
        let mut judge = |key: &[u8]| {
            [30, 20, 10].map(|ts| {
                let key = Target::versioned(key, ts);
                filter.decide(key.as_bytes(), tag(ts, Put), false)
            })
        };
        assert_eq!(judge(b"e1"), [Keep, Keep, Drop]);
        assert_eq!(judge(b"f"), [Keep; 3]);
        assert_eq!(judge(b"k1"), [Keep, Drop, Drop]);
    }

    #[test]
    fn void_versions_are_dropped_at_once_and_shadow_nothing() {
        let rule = GcRule { start: None, end: None, below: 25, void: [10, 20].into() };
        let mut filter = Filter::new(vec![1], true, of(vec![rule]));
        let versions = [(30, Put), (20, Delete), (15, Put), (10, Put), (5, Put)];
        let judged = versions.map(|(ts, kind)| {
            let key = Target::versioned(b"k", ts);
            let seq = if ts == 20 { 99 } else { 1 };
            filter.decide(key.as_bytes(), tag(seq, kind), true)
        });
        assert_eq!(judged, [KeepAsOldest, Drop, KeepAsOldest, Drop, Drop]);
    }
}

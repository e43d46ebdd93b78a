//! Empty spans: key ranges that hold only deleted keys, and that scans therefore seek past.
//!
//! Tombstones stay until compaction, so a queue would otherwise pay for all of its finished jobs at
//! each look at its head. Spans live in memory only, and each engine learns its own.
//!
//! The invariant is that each key of a span is absent, or that its newest version is a committed
//! tombstone. A scan *claims* a range before it reads it with fresh cursors, and then confirms the
//! part that no put has cut. A writer fills the memtable, cuts spans and claims, and only then makes
//! its writes visible. So the scan sees a racing put, or its claim is cut.
//!
//! Every bound of a span is a stored key or the result of `after`, so all versions of a key lie on one
//! side of it.

use std::ops::Bound::{Excluded, Included, Unbounded};
use std::sync::Arc;

use phantom_base::sync::Mutex;
use phantom_base::{Map, mutant};

use crate::{Direction, Visibility};

/// The most spans of a keyspace. Beyond that, the half that was used least recently is dropped.
const SPANS_MAX: usize = 4_096;
/// Adjacent spans merge once this many later runs have been confirmed. A merged span is only as old as its
/// newest part, and older readers would have to walk all of it.
const MERGE_AGE: u64 = 64;

/// The state in which a span was found empty.
#[derive(Clone, Debug)]
pub(crate) struct Evidence {
    /// The sequence number of the recording snapshot.
    pub seq: u64,
    /// The timestamp of the newest tombstone.
    pub newest: u64,
    /// Timestamps that none of its tombstones has; sorted.
    pub hidden: Arc<[u64]>,
}

impl Evidence {
    /// Whether a reader sees all tombstones of the span.
    fn holds_for(&self, seq: u64, visibility: &Visibility) -> bool {
        let mut hidden = visibility.hidden.iter().take_while(|at| **at <= self.newest);
        (seq >= self.seq || mutant!("empty_span_skipped_by_an_older_snapshot"))
            && (visibility.at >= self.newest || mutant!("empty_span_skipped_at_an_older_timestamp"))
            && (hidden.all(|at| self.excludes(*at)) || mutant!("hidden_tombstone_skipped"))
    }

    /// Whether no tombstone of the span has this timestamp.
    fn excludes(&self, timestamp: u64) -> bool {
        timestamp > self.newest || self.hidden.binary_search(&timestamp).is_ok()
    }

    /// The evidence for the union of two spans.
    fn and(&self, other: &Self) -> Self {
        let both = self.hidden.iter().chain(other.hidden.iter()).copied();
        let mut hidden: Vec<u64> =
            both.filter(|at| self.excludes(*at) && other.excludes(*at)).collect();
        hidden.sort_unstable();
        hidden.dedup();
        let (seq, newest) = (self.seq.max(other.seq), self.newest.max(other.newest));
        Self { seq, newest, hidden: hidden.into() }
    }
}

#[derive(Clone)]
struct EmptySpan {
    end: Vec<u8>,
    evidence: Evidence,
    /// The values of `State::runs` when it was confirmed, and when it was last skipped.
    confirmed: u64,
    used: u64,
}

/// A range that a scan is reading from `origin` on.
struct ClaimedRange {
    origin: Vec<u8>,
    direction: Direction,
    /// The bound of the part that no put has cut.
    cut: Option<Vec<u8>>,
}

impl ClaimedRange {
    fn cut(&mut self, key: &[u8]) {
        let (origin, cut) = (self.origin.as_slice(), self.cut.as_deref());
        match self.direction {
            Direction::Forward if origin <= key && cut.is_none_or(|cut| key < cut) => {
                self.cut = Some(key.to_vec());
            }
            Direction::Backward if key < origin && cut.is_none_or(|cut| cut <= key) => {
                self.cut = Some(after(key));
            }
            _ => {}
        }
    }
}

#[derive(Default)]
struct State {
    /// Disjoint spans, by their start.
    spans: Map<Vec<u8>, EmptySpan>,
    claims: Map<u64, ClaimedRange>,
    /// The number of claims so far.
    runs: u64,
}

/// The empty spans of one keyspace.
#[derive(Default)]
pub(crate) struct EmptySpans(Mutex<State>);

/// A registered claim. Dropping it records nothing.
pub(crate) struct Claim<'a> {
    spans: &'a EmptySpans,
    number: u64,
}

/// The first key after all versions of `key`. Keys are prefix-free, so no other key lies between.
pub(crate) fn after(key: &[u8]) -> Vec<u8> {
    let Some(last) = key.iter().rposition(|byte| *byte != 0xFF) else {
        return [key, &[0xFF; crate::key::TIMESTAMP_BYTES + 1]].concat();
    };
    let mut after = key[..=last].to_vec();
    after[last] += 1;
    after
}

impl EmptySpans {
    /// Finds the adjacent spans from `key` on that a reader may skip. Returns their far bound, and the
    /// timestamp of their newest tombstone.
    pub fn skip(
        &self,
        key: &[u8],
        direction: Direction,
        (seq, visibility): (u64, &Visibility),
    ) -> Option<(Vec<u8>, u64)> {
        let State { spans, runs, .. } = &mut *self.0.lock();
        let (start, _) = containing(spans, key)?;
        let start = start.clone();
        let chain: Box<dyn Iterator<Item = (&Vec<u8>, &mut EmptySpan)>> = match direction {
            Direction::Forward => Box::new(spans.range_mut(start..)),
            Direction::Backward => Box::new(spans.range_mut(..=start).rev()),
        };
        let (mut reached, mut newest): (Option<&Vec<u8>>, u64) = (None, 0);
        for (start, span) in chain {
            let EmptySpan { end, evidence, used, .. } = span;
            let (near, far): (&Vec<u8>, &Vec<u8>) =
                if direction == Direction::Forward { (start, end) } else { (end, start) };
            if reached.is_some_and(|reached| reached != near)
                || !evidence.holds_for(seq, visibility)
            {
                break;
            }
            (reached, newest, *used) = (Some(far), newest.max(evidence.newest), *runs);
        }
        Some((reached?.clone(), newest))
    }

    /// Claims the keys from `first` on, in the direction of a scan.
    pub fn claim(&self, first: &[u8], direction: Direction) -> Claim<'_> {
        let origin = if direction == Direction::Forward { first.to_vec() } else { after(first) };
        let mut state = self.0.lock();
        state.runs += 1;
        let number = state.runs;
        state.claims.insert(number, ClaimedRange { origin, direction, cut: None });
        Claim { spans: self, number }
    }

    /// Takes the keys of puts out of all spans and claims. The puts must be in the memtable.
    pub fn cut<'k>(&self, keys: impl Iterator<Item = &'k [u8]>) {
        let mut state = self.0.lock();
        if state.spans.is_empty() && state.claims.is_empty() {
            return;
        }
        for key in keys {
            if !mutant!("put_cuts_no_claim") {
                state.claims.values_mut().for_each(|claim| claim.cut(key));
            }
            if !mutant!("put_cuts_no_empty_span") {
                state.cut(key);
            }
        }
    }

    /// Drops the spans that overlap a range.
    pub fn forget(&self, start: &[u8], end: &[u8]) {
        self.0
            .lock()
            .spans
            .retain(|span_start, span| span_start.as_slice() >= end || *span.end <= *start);
    }
}

fn containing<'s>(
    spans: &'s Map<Vec<u8>, EmptySpan>,
    key: &[u8],
) -> Option<(&'s Vec<u8>, &'s EmptySpan)> {
    let before = spans.range::<[u8], _>((Unbounded, Included(key))).next_back();
    before.filter(|(_, span)| *key < *span.end)
}

impl State {
    fn cut(&mut self, key: &[u8]) {
        let Some((start, span)) = containing(&self.spans, key) else { return };
        let (start, span) = (start.clone(), span.clone());
        self.spans.remove(&start);
        self.insert(start, EmptySpan { end: key.to_vec(), ..span.clone() });
        self.insert(after(key), span);
    }

    fn insert(&mut self, start: Vec<u8>, span: EmptySpan) {
        if start >= span.end {
            return;
        }
        if self.spans.len() >= SPANS_MAX {
            let mut spans: Vec<_> = std::mem::take(&mut self.spans).into_iter().collect();
            spans.sort_by_key(|(_, span)| span.used);
            self.spans = spans.into_iter().skip(SPANS_MAX / 2).collect();
        }
        self.spans.insert(start, span);
    }

    /// Records the parts of a range that no span covers yet. The others keep their older evidence.
    fn fill(&mut self, start: &[u8], end: &[u8], evidence: &Evidence) {
        let mut from = containing(&self.spans, start).map_or(start, |(_, span)| &span.end);
        let mut gaps = Vec::new();
        for (next, span) in self.spans.range::<[u8], _>((Excluded(start), Excluded(end))) {
            gaps.push((from.to_vec(), next.clone()));
            from = &span.end;
        }
        gaps.push((from.to_vec(), end.to_vec()));
        for (start, end) in gaps {
            let (confirmed, used) = (self.runs, self.runs);
            self.insert(start, EmptySpan { end, evidence: evidence.clone(), confirmed, used });
        }
    }

    /// Merges the old neighbours among the spans that overlap a range.
    fn merge(&mut self, start: &[u8], end: &[u8]) {
        let first = containing(&self.spans, start).map_or(start, |(first, _)| first).to_vec();
        let inside = self.spans.range(first..end.to_vec());
        let old = inside.filter(|(_, span)| span.confirmed + MERGE_AGE <= self.runs);
        let old: Vec<Vec<u8>> = old.map(|(start, _)| start.clone()).collect();
        for pair in old.windows(2).rev() {
            if self.spans[&pair[0]].end == pair[1] {
                let next = self.spans.remove(&pair[1]).expect("the span exists");
                let span = self.spans.get_mut(&pair[0]).expect("the span exists");
                span.evidence = span.evidence.and(&next.evidence);
                (span.end, span.used) = (next.end, span.used.max(next.used));
            }
        }
    }
}

impl Claim<'_> {
    /// Records that the claimed keys up to the bound `reached` are deleted, as far as no put has cut
    /// the claim.
    pub fn confirm(self, reached: &[u8], evidence: &Evidence) {
        let mut state = self.spans.0.lock();
        let ClaimedRange { origin, direction, cut } =
            state.claims.remove(&self.number).expect("only its owner removes a claim");
        let cut = cut.as_deref().unwrap_or(reached);
        let (start, end) = match direction {
            Direction::Forward => (origin.as_slice(), reached.min(cut)),
            Direction::Backward => (reached.max(cut), origin.as_slice()),
        };
        if start < end {
            state.fill(start, end, evidence);
            state.merge(start, end);
        }
    }
}

impl Drop for Claim<'_> {
    fn drop(&mut self) {
        self.spans.0.lock().claims.remove(&self.number);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn evidence(newest: u64) -> Evidence {
        Evidence { seq: 1, newest, hidden: [].into() }
    }

    fn skipped(spans: &EmptySpans, key: &[u8], direction: Direction) -> Option<Vec<u8>> {
        spans.skip(key, direction, (1, &Visibility::up_to(u64::MAX))).map(|(bound, _)| bound)
    }

    #[test]
    fn a_put_during_the_recording_cuts_the_claim() {
        let spans = EmptySpans::default();
        let claim = spans.claim(b"b", Direction::Forward);
        spans.cut([&b"a"[..], b"m", b"k", b"p"].into_iter());
        claim.confirm(b"x", &evidence(5));
        assert_eq!(skipped(&spans, b"c", Direction::Forward), Some(b"k".to_vec()));
        assert_eq!(skipped(&spans, b"k", Direction::Forward), None);

        let claim = spans.claim(b"y", Direction::Backward);
        spans.cut([&b"z"[..], b"r", b"t", b"q"].into_iter());
        claim.confirm(b"n", &evidence(5));
        assert_eq!(skipped(&spans, b"y", Direction::Backward), Some(b"u".to_vec()));
        assert_eq!(skipped(&spans, b"t", Direction::Backward), None);
    }

    #[test]
    fn a_growing_run_keeps_few_spans_and_older_readers_skip_its_old_part() {
        let spans = EmptySpans::default();
        for end in 1..=1_000_u64 {
            let claim = spans.claim(&0_u64.to_be_bytes(), Direction::Forward);
            claim.confirm(&end.to_be_bytes(), &evidence(end));
        }
        assert!(spans.0.lock().spans.len() as u64 <= MERGE_AGE + 2);
        let older =
            spans.skip(&5_u64.to_be_bytes(), Direction::Forward, (1, &Visibility::up_to(990)));
        assert_eq!(older, Some((990_u64.to_be_bytes().to_vec(), 990)));
    }

    #[test]
    fn the_number_of_spans_is_bounded() {
        let spans = EmptySpans::default();
        spans.claim(&[0; 8], Direction::Forward).confirm(&[9; 8], &evidence(1));
        let keys: Vec<_> = (0..20_000_u64).map(|number| (number * 3).to_be_bytes()).collect();
        spans.cut(keys.iter().map(<[u8; 8]>::as_slice));
        assert!(spans.0.lock().spans.len() <= SPANS_MAX);
        assert!(keys.iter().all(|key| skipped(&spans, key, Direction::Forward).is_none()));
    }
}

//! A latency histogram. Its buckets are fixed, so counts from different nodes can be added.

use crate::Nanos;

/// The upper bound of the first bucket, about one statement by key. Each later bound doubles.
const FIRST_NS: Nanos = 62_500;
/// The number of bounded buckets. The last ends at 16.384 s, longer than a statement waits for a
/// leader.
const BOUNDED: usize = 19;

/// A cumulative histogram of durations.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Histogram {
    /// The count per bucket; the last holds durations above all bounds.
    counts: [u64; BOUNDED + 1],
    sum_ns: Nanos,
}

impl Histogram {
    /// Records one duration.
    pub fn add(&mut self, took_ns: Nanos) {
        let doublings = (took_ns.saturating_sub(1) / FIRST_NS).bit_width();
        self.counts[BOUNDED.min(doublings as usize)] += 1;
        self.sum_ns = self.sum_ns.saturating_add(took_ns);
    }

    /// Adds the durations of another histogram.
    pub fn merge(&mut self, other: &Self) {
        self.counts.iter_mut().zip(other.counts).for_each(|(count, more)| *count += more);
        self.sum_ns = self.sum_ns.saturating_add(other.sum_ns);
    }

    /// Each upper bound in ascending order, with the number of durations at or below it. The last
    /// bound is `None` and counts all of them.
    pub fn buckets(&self) -> impl Iterator<Item = (Option<Nanos>, u64)> {
        self.counts.iter().enumerate().scan(0, |within, (at, count)| {
            *within += count;
            Some(((at < BOUNDED).then_some(FIRST_NS << at), *within))
        })
    }

    /// The sum of all recorded durations.
    pub fn sum_ns(&self) -> Nanos {
        self.sum_ns
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bucket_counts_all_durations_up_to_its_bound() {
        let bounds =
            Histogram::default().buckets().filter_map(|(bound, _)| bound).collect::<Vec<_>>();
        let near = bounds.iter().flat_map(|bound| [bound - 1, *bound, bound + 1]);
        let all: Vec<Nanos> = near.chain([0, Nanos::MAX]).collect();
        let mut histogram = Histogram::default();
        for took_ns in &all {
            histogram.add(*took_ns);
        }
        for (bound, count) in histogram.buckets() {
            let within = all.iter().filter(|duration| **duration <= bound.unwrap_or(Nanos::MAX));
            assert_eq!(count, within.count() as u64, "{bound:?}");
        }
        assert_eq!(histogram.sum_ns(), Nanos::MAX);
    }
}

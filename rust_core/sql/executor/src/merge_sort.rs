//! A stable merge sort that can be suspended between execution steps.
//!
//! Runs of 1,024 row numbers are sorted, then merged pairwise in passes. A merge can pause after
//! any element, so sorting millions of rows never blocks other work for longer than one step.

use std::cmp::Ordering;

use crate::operator::StepContext;

/// The length of the initial runs.
const RUN: usize = 1_024;

/// A sort of row numbers that is in progress.
#[derive(Debug)]
pub(crate) struct MergeSort {
    /// Sorted runs of `width` numbers, of which the last may be shorter. In the first pass, only
    /// the numbers before `sorted` are in runs.
    numbers: Vec<u32>,
    sorted: usize,
    width: usize,
    /// The output of the current pass, and the positions in the two runs being merged.
    merged: Vec<u32>,
    left: usize,
    right: usize,
}

impl MergeSort {
    /// The memory per row, in bytes.
    pub const BYTES: usize = 2 * size_of::<u32>();

    /// Prepares to sort the numbers `0..count`.
    pub fn new(count: usize) -> Self {
        let count = u32::try_from(count).expect("the memory limit bounds the count");
        let numbers = (0..count).collect();
        Self { numbers, sorted: 0, width: RUN, merged: Vec::new(), left: 0, right: 0 }
    }

    /// Continues within the step's budget, and returns whether the sort is complete.
    pub fn step(
        &mut self,
        cx: &mut StepContext<'_>,
        mut compare: impl FnMut(u32, u32) -> Ordering,
    ) -> bool {
        let count = self.numbers.len();

        // Sort short runs in place.
        while self.sorted < count {
            if cx.take(RUN) == 0 {
                return false;
            }
            let end = (self.sorted + RUN).min(count);
            let run = self.numbers.get_mut(self.sorted..end).expect("the run is within the input");
            run.sort_by(|a, b| compare(*a, *b));
            self.sorted = end;
        }

        // Merge pairs of runs. Each pass doubles their width.
        while self.width < count {
            if self.merged.len() == count {
                std::mem::swap(&mut self.numbers, &mut self.merged);
                self.merged.clear();
                self.width *= 2;
                continue;
            }
            let rows = cx.take(count - self.merged.len());
            if rows == 0 {
                return false;
            }
            let merged = self.merge(rows, &mut compare);
            cx.give_back(rows - merged);
        }
        true
    }

    /// The sorted numbers, once `step` has returned true.
    pub fn into_order(self) -> Vec<u32> {
        self.numbers
    }

    /// Merges up to `rows` numbers of one pair of runs, and returns how many it merged.
    fn merge(&mut self, rows: usize, compare: &mut impl FnMut(u32, u32) -> Ordering) -> usize {
        let done = self.merged.len();
        let first = done / (2 * self.width) * (2 * self.width);
        let middle = (first + self.width).min(self.numbers.len());
        let end = (middle + self.width).min(self.numbers.len());
        if done == first {
            (self.left, self.right) = (first, middle);
        }
        let rows = rows.min(end - done);
        for _ in 0..rows {
            let left = self.numbers.get(self.left..middle).and_then(<[u32]>::first);
            let right = self.numbers.get(self.right..end).and_then(<[u32]>::first);
            let takes_left = match (left, right) {
                (Some(left), Some(right)) => compare(*left, *right).is_le(),
                (left, _) => left.is_some(),
            };
            let (next, at) =
                if takes_left { (left, &mut self.left) } else { (right, &mut self.right) };
            self.merged.push(*next.expect("one run is not exhausted"));
            *at += 1;
        }
        rows
    }
}

#[cfg(test)]
mod tests {
    use phantom_base::{Random, SeededRandom};
    use phantom_memory::QueryMemory;

    use super::*;
    use crate::memory::Memory;
    use crate::testing::{NoStorage, eval};

    #[test]
    fn any_steps_give_the_order_of_a_stable_sort() {
        let (eval, nothing, mut random) = (eval(), NoStorage, SeededRandom::new(4));
        for (count, rows) in [(0, 1), (1, 1), (5, 1), (1_024, 7), (1_025, 3), (9_999, 8_192)] {
            // Few values, so that many are equal.
            let values: Vec<u64> = (0..count).map(|_| random.below(count as u64 / 9 + 1)).collect();
            let mut wanted: Vec<u32> = (0..count as u32).collect();
            wanted.sort_by_key(|at| values[*at as usize]);

            let mut sort = MergeSort::new(count);
            let (mut memory, mut steps) = (Memory::new(&QueryMemory::alone(0)), 0);
            loop {
                let memory = &mut memory;
                let mut cx = StepContext {
                    storage: &nothing,
                    is_brief: false,
                    eval: &eval,
                    memory,
                    rows,
                    rows_read: 0,
                };
                steps += 1;
                if sort.step(&mut cx, |a, b| values[a as usize].cmp(&values[b as usize])) {
                    break;
                }
                assert_eq!(cx.rows, 0, "a step stops only when its rows are used up");
            }
            assert_eq!(sort.into_order(), wanted, "{count} numbers, {rows} a step");
            assert!(count < 1_025 || rows > 7 || steps > 100, "{steps} steps");
        }
    }
}

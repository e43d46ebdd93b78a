//! Reservoir sampling: every row has the same chance of being kept, however many there are
//! (algorithm R; Vitter, "Random Sampling with a Reservoir", 1985).

use phantom_base::{Random, SeededRandom};

/// The sample size, as in PostgreSQL. It gives a histogram of 100 buckets a small error for any
/// table size (Chaudhuri, Motwani, Narasayya, "Random Sampling for Histogram Construction", 1998).
const ROWS_MAX: usize = 30_000;
/// The bounds of a sample's size limit. Fewer rows are kept if they are wide.
const BYTES_MAX: usize = 32 << 20;
const BYTES_MIN: usize = 256 << 10;

/// A uniform random sample of a stream of rows.
pub struct Sample {
    /// The sampled rows, each with its position in the stream.
    rows: Vec<(u64, Vec<u8>)>,
    /// The maximum number of rows.
    rows_max: usize,
    bytes: usize,
    bytes_max: usize,
    seen: u64,
    random: SeededRandom,
}

impl Sample {
    /// An empty sample. The same seed selects the same rows.
    pub fn new(seed: u64) -> Self {
        let random = SeededRandom::new(seed);
        Self {
            rows: Vec::new(),
            rows_max: ROWS_MAX,
            bytes: 0,
            bytes_max: BYTES_MAX,
            seen: 0,
            random,
        }
    }

    /// Lowers the limit on the size of its rows.
    pub fn limit(&mut self, bytes: usize) {
        self.bytes_max = bytes.clamp(BYTES_MIN, BYTES_MAX);
    }

    /// How many rows were seen.
    pub fn seen(&self) -> u64 {
        self.seen
    }

    /// Its memory use in bytes.
    pub fn size_bytes(&self) -> usize {
        self.bytes + self.rows.capacity() * size_of::<(u64, Vec<u8>)>()
    }

    /// Offers a row to the sample.
    pub fn add(&mut self, row: &[u8]) {
        let number = self.seen;
        self.seen += 1;
        if self.rows.len() < self.rows_max {
            self.rows.push((number, row.to_vec()));
        } else {
            let at = usize::try_from(self.random.below(self.seen)).unwrap_or(usize::MAX);
            let Some(place) = self.rows.get_mut(at) else { return };
            self.bytes -= place.1.len();
            *place = (number, row.to_vec());
        }
        self.bytes += row.len();
        if self.bytes > self.bytes_max && self.rows.len() > 1 {
            self.halve();
        }
    }

    /// Drops a random half of the rows.
    fn halve(&mut self) {
        self.rows_max = self.rows.len().div_ceil(2);
        while self.rows.len() > self.rows_max {
            let at = self.random.below(self.rows.len() as u64);
            let (_, row) = self.rows.swap_remove(at as usize);
            self.bytes -= row.len();
        }
    }

    /// Puts the rows in the order in which they were seen.
    pub fn sort(&mut self) {
        self.rows.sort_unstable_by_key(|(number, _)| *number);
    }

    /// The rows.
    pub fn rows(&self) -> Vec<&[u8]> {
        self.rows.iter().map(|(_, row)| row.as_slice()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn few_rows_are_all_kept_and_of_many_each_part_is_there() {
        let mut few = Sample::new(1);
        (0..100_u32).for_each(|n| few.add(&n.to_be_bytes()));
        few.sort();
        assert_eq!(few.rows(), (0..100_u32).map(u32::to_be_bytes).collect::<Vec<_>>());
        let mut many = Sample::new(1);
        (0..300_000_u32).for_each(|n| many.add(&n.to_be_bytes()));
        many.sort();
        assert_eq!((many.rows().len(), many.seen()), (ROWS_MAX, 300_000));
        for tenth in 0..10 {
            let is_in = |row: &&&[u8]| {
                u32::from_be_bytes((**row).try_into().expect("as it was put in")) / 30_000 == tenth
            };
            let count = many.rows().iter().filter(is_in).count();
            assert!((2_700..3_300).contains(&count), "{count} of part {tenth}");
        }
    }

    #[test]
    fn wide_rows_are_fewer() {
        let mut sample = Sample::new(1);
        let row = vec![0; 1 << 20];
        (0..200).for_each(|_| sample.add(&row));
        assert!(sample.size_bytes() <= BYTES_MAX + (2 << 20), "{} bytes", sample.size_bytes());
        assert!(sample.rows().len() >= 16, "{} rows", sample.rows().len());
        sample.add(&vec![0; 2 * BYTES_MAX]);
        assert_ne!(sample.rows().len(), 0);
    }
}

//! Estimates which fraction of the rows of a table has certain values in a column.
#![expect(clippy::cast_precision_loss, reason = "these are estimates")]

use crate::objects::ColumnStatistics;

impl ColumnStatistics {
    /// The estimated number of distinct values in a table of `rows` rows.
    pub fn distinct_in(&self, rows: f64) -> Option<f64> {
        let distinct = f64::from(self.distinct);
        let distinct = if distinct < 0.0 { -distinct * rows } else { distinct };
        (distinct > 0.0).then_some(distinct)
    }

    /// The fraction of rows whose values are neither NULL nor common.
    pub fn others(&self) -> f64 {
        let common: f64 = self.common.iter().map(|(_, part)| f64::from(*part)).sum();
        (1.0 - f64::from(self.nulls) - common).max(0.0)
    }

    /// The fraction of rows whose value has this key.
    pub fn equal_to(&self, key: &[u8], rows: f64) -> Option<f64> {
        if let Some((_, part)) = self.common.iter().find(|(of, _)| of.key == key) {
            return Some((*part).into());
        }
        if self.bounds.is_empty() {
            // There are too few other values for a histogram, or none.
            return (!self.common.is_empty() || self.distinct != 0.0).then(|| self.others());
        }
        let is_inside = self.bounds.first().is_some_and(|first| first.key.as_slice() <= key)
            && self.bounds.last().is_some_and(|last| key <= last.key.as_slice());
        if !is_inside {
            return Some(0.0);
        }
        let others = self.distinct_in(rows)? - self.common.len() as f64;
        Some(self.others() / others.max(1.0))
    }

    /// The fraction of rows whose values sort before a key, or equal it if `is_included`.
    pub fn before(&self, key: &[u8], is_included: bool) -> f64 {
        let comes_before = |of: &[u8]| if is_included { of <= key } else { of < key };
        let common = self.common.iter().filter(|(of, _)| comes_before(&of.key));
        let common: f64 = common.map(|(_, part)| f64::from(*part)).sum();
        let behind = self.bounds.partition_point(|bound| comes_before(&bound.key));
        let (Some(low), Some(high)) =
            (behind.checked_sub(1).and_then(|at| self.bounds.get(at)), self.bounds.get(behind))
        else {
            let is_behind_all = behind > 0;
            return common + if is_behind_all { self.others() } else { 0.0 };
        };
        let within = place_between(key, (&low.key, &high.key));
        let parts = (self.bounds.len() - 1) as f64;
        common + self.others() * ((behind - 1) as f64 + within) / parts
    }
}

/// Interpolates the position of a key between two others, from 0 to 1. Keys sort like their values,
/// so their first differing bytes approximate the distance.
fn place_between(key: &[u8], (low, high): (&[u8], &[u8])) -> f64 {
    let same = low.iter().zip(high).take_while(|(a, b)| a == b).count();
    let number = |key: &[u8]| {
        let bytes = key.iter().skip(same).copied().chain(std::iter::repeat(0)).take(8);
        bytes.fold(0.0, |number, byte| number * 256.0 + f64::from(byte))
    };
    let (low, high) = (number(low), number(high));
    if high > low { ((number(key) - low) / (high - low)).clamp(0.0, 1.0) } else { 0.5 }
}

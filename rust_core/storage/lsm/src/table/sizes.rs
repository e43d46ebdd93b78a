//! Estimates how a table's bytes are spread over its keys.

use super::index::{self, BlockAt, Index};
use super::{Access, Table};
use crate::{Result, key};

/// A logical key, and the bytes between the previous mark and it.
pub(crate) type Mark = (Vec<u8>, u64);

/// The last result of `Table::whole_blocks_within`.
#[derive(Clone, Copy, Default)]
pub(super) struct Measurement {
    spans_hash: u64,
    bytes: u64,
}

impl Table {
    /// The first block that does not end before a key, or an empty one after all data; `None` only
    /// with `CachedOnly`.
    fn locate(&self, key: &[u8], access: Access) -> Result<Option<BlockAt>> {
        let Some(directory) = self.directory(access)? else { return Ok(None) };
        let partition = self.partition(&directory, directory.seek(key, u64::MAX), access)?;
        let past_all = BlockAt { offset: directory.data_bytes(), len: 0 };
        Ok(partition.map(|partition| {
            partition.index.block(partition.index.seek(key, u64::MAX)).unwrap_or(past_all)
        }))
    }

    /// Estimates the size in bytes of the entries in `start..end`: whole blocks, plus half of the
    /// block in which the range ends.
    pub fn bytes_between(&self, start: &[u8], end: &[u8], access: Access) -> Result<u64> {
        let Some((first, last)) = self.locate(start, access)?.zip(self.locate(end, access)?) else {
            return Ok(self.interpolate(start, end));
        };
        Ok(last.offset.saturating_sub(first.offset) + u64::from(last.len) / 2)
    }

    /// Like `bytes_between`, on the assumption that keys are spread evenly between the bounds.
    fn interpolate(&self, start: &[u8], end: &[u8]) -> u64 {
        let (first, last) = self.logical_bounds();
        let common = first.iter().zip(last).take_while(|(a, b)| a == b).count();
        let position = |key: &[u8]| u128::from(index::prefix(key.clamp(first, last), common));
        let part = position(end).saturating_sub(position(start)) + 1;
        (u128::from(self.size) * part).div_ceil(position(last) - position(first) + 1) as u64
    }

    /// Samples about `most` evenly spaced logical keys in `start..end`, in order.
    pub fn marks_between(
        &self,
        (start, end): (&[u8], &[u8]),
        most: usize,
        access: Access,
    ) -> Result<Vec<Mark>> {
        let Some(directory) = self.directory(access)? else {
            let last = self.logical_bounds().1.min(end);
            return Ok(vec![(last.to_vec(), self.interpolate(start, end))]);
        };
        let inside = directory.seek(start, u64::MAX)..directory.seek(end, u64::MAX) + 1;
        let coarse = || self.sample(&directory.top, (start, end), most);
        if inside.len() > most {
            return Ok(coarse());
        }
        let mut marks = Vec::new();
        for at in inside.clone() {
            let Some(partition) = self.partition(&directory, at, access)? else {
                return Ok(coarse());
            };
            marks.extend(self.sample(&partition.index, (start, end), most.div_ceil(inside.len())));
        }
        Ok(marks)
    }

    fn sample(&self, index: &Index, (start, end): (&[u8], &[u8]), most: usize) -> Vec<Mark> {
        let (from, to) = (index.seek(start, u64::MAX), index.seek(end, u64::MAX));
        let stride = to.saturating_sub(from).div_ceil(most.max(1)).max(1);
        let mark = |first: usize| {
            let last = (first + stride).min(to) - 1;
            let key = key::logical(index.key(last), self.properties.versioned);
            Some((key.to_vec(), index.block(last)?.end() - index.block(first)?.offset))
        };
        (from..to).step_by(stride).filter_map(mark).collect()
    }

    /// The size in bytes of the blocks that lie entirely within one of the spans; `None` only with
    /// `CachedOnly`. The result is kept, so the same spans do not need the index again.
    pub fn whole_blocks_within(
        &self,
        spans: &[(Vec<u8>, Vec<u8>)],
        access: Access,
    ) -> Result<Option<u64>> {
        if spans.is_empty() {
            return Ok(Some(0));
        }
        let keys = spans.iter().flat_map(|(start, end)| [start, end]);
        let spans_hash = key::hash_all(keys);
        let cached = *self.measured.lock();
        if cached.spans_hash == spans_hash {
            return Ok(Some(cached.bytes));
        }

        let mut bytes = 0;
        for (start, end) in spans {
            let blocks = self.locate(start, access)?.zip(self.locate(end, access)?);
            let Some((first, last)) = blocks else { return Ok(None) };
            // The first block that ends in the span may begin before it.
            let is_first_whole = start.as_slice() <= self.logical_bounds().0;
            bytes += last.offset.saturating_sub(if is_first_whole { 0 } else { first.end() });
        }
        *self.measured.lock() = Measurement { spans_hash, bytes };
        Ok(Some(bytes))
    }
}

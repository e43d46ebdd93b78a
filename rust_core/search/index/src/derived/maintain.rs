//! Merges segments, and gives them files.
//!
//! A merge builds a new segment from the rows themselves, so a format needs no merge of its own, and every segment
//! stays in key order. Rows that die meanwhile are carried over when a refresh installs the result.

use phantom_base::sync::Arc;
use phantom_base::{Error, Map, Nanos, Result};
use phantom_mvcc::Reader;

use super::refresh::{SAVED_BYTES, STEP_ROWS};
use super::segment::{ROWS_MAX, SegmentBuilder};
use super::{Files, Format, LiveSegment, Segment};

/// A segment with fewer live rows than this, in percent, is rewritten.
const LIVE_PERCENT_MIN: usize = 70;
/// Segments in memory are merged into a file after this long.
const SAVE_AFTER_NS: Nanos = 30_000_000_000;

/// The parts to make one segment of, and whether that must get a file even if it is small.
pub(super) type MergeChoice<B> = (Vec<LiveSegment<B>>, bool);

fn live_bytes<B>(part: &LiveSegment<B>) -> usize {
    part.segment.row_bytes / part.segment.row_count() * part.live_count()
}

/// As many of some parts as fit into one segment, and at least one.
pub(crate) fn parts_that_fit<'a, F: Format>(
    parts: impl Iterator<Item = &'a LiveSegment<F::Body>>,
) -> Vec<LiveSegment<F::Body>> {
    let (mut rows, mut bytes) = (0, 0);
    let fits = parts.take_while(|part| {
        let is_first = rows == 0;
        (rows, bytes) = (rows + part.live_count(), bytes + live_bytes(part));
        is_first || rows <= ROWS_MAX && bytes <= F::ROW_BYTES_MAX
    });
    fits.cloned().collect()
}

/// The maintenance that is due, if any.
pub(super) fn choose<F: Format>(
    format: &F,
    parts: &[LiveSegment<F::Body>],
    unsaved_ns: Nanos,
) -> Option<MergeChoice<F::Body>> {
    if let Some(overdue) = format.overdue(parts) {
        return Some((overdue, true));
    }
    if unsaved_ns >= SAVE_AFTER_NS {
        return Some((
            parts_that_fit::<F>(parts.iter().filter(|part| !part.segment.is_saved())),
            true,
        ));
    }
    let mut tiers: Map<u32, Vec<&LiveSegment<F::Body>>> = Map::new();
    let is_small = |part: &&LiveSegment<F::Body>| {
        part.live_count() <= ROWS_MAX / 2 && live_bytes(part) <= F::ROW_BYTES_MAX / 2
    };
    for part in parts.iter().filter(is_small) {
        tiers.entry(part.live_count().ilog(F::FAN_IN)).or_default().push(part);
    }
    if let Some(tier) = tiers.into_values().find(|tier| tier.len() >= F::FAN_IN) {
        return Some((parts_that_fit::<F>(tier.into_iter()), false));
    }
    let is_sparse = |part: &&LiveSegment<F::Body>| {
        part.live_count() * 100 < part.segment.row_count() * LIVE_PERCENT_MIN
    };
    parts.iter().find(is_sparse).map(|part| (vec![part.clone()], false))
}

/// A segment that takes the place of others.
pub struct Replacement<B> {
    old: Vec<Arc<Segment<B>>>,
    new: Segment<B>,
    /// For each row of the new segment: the position of its old segment in `old`, and its row number there.
    origins: Vec<(u32, u32)>,
}

impl<B> Replacement<B> {
    /// Replaces the old segments among `parts`, and returns the numbers of their files.
    pub(super) fn install(self, parts: &mut Vec<LiveSegment<B>>) -> Vec<u64> {
        let mut take = |old: &Arc<Segment<B>>| {
            let at = parts.iter().position(|part| Arc::ptr_eq(&part.segment, old))?;
            Some(parts.remove(at))
        };
        // A segment whose rows have all died is gone already.
        let old: Vec<Option<LiveSegment<B>>> = self.old.iter().map(&mut take).collect();
        let mut new = LiveSegment::new(Arc::new(self.new), true);
        for (row, (from, old_row)) in self.origins.into_iter().enumerate() {
            new.set_live(
                row,
                old[from as usize].as_ref().is_some_and(|part| part.is_live(old_row as usize)),
            );
        }
        // A comparison of all rows may have revived rows that the merge left out.
        if new.live_count() < old.iter().flatten().map(LiveSegment::live_count).sum() {
            parts.extend(old.into_iter().flatten());
            return new.segment.file.into_iter().collect();
        }
        parts.push(new);
        old.iter().flatten().filter_map(|part| part.segment.file).collect()
    }
}

/// A merge in progress.
pub struct Maintenance<F: Format> {
    format: Arc<F>,
    files: Arc<Files>,
    reader: Reader,
    parts: Vec<LiveSegment<F::Body>>,
    must_save: bool,
    origins: Vec<(u32, u32)>,
    next: usize,
    builder: Option<SegmentBuilder<F>>,
}

impl<F: Format> Maintenance<F> {
    pub(super) fn new(
        format: Arc<F>,
        files: Arc<Files>,
        reader: Reader,
        (parts, must_save): MergeChoice<F::Body>,
    ) -> Self {
        Self {
            format,
            files,
            reader,
            parts,
            must_save,
            origins: Vec::new(),
            next: 0,
            builder: None,
        }
    }

    /// Does some work, blocking on the disk if necessary. Returns the replacement at the end.
    pub fn step(&mut self) -> Result<Option<Replacement<F::Body>>> {
        let Some(builder) = &mut self.builder else { return self.begin().map(|()| None) };
        for (from, row) in self.origins.iter().skip(self.next).take(STEP_ROWS) {
            let segment = &self.parts[*from as usize].segment;
            let (key, version) = (segment.key(*row as usize), segment.version(*row as usize));
            let stored = self.reader.get(&self.files.relation.key(key))?;
            let lost = || Error::internal("a row of an index is not in its table");
            let stored = stored.filter(|stored| stored.version == version).ok_or_else(lost)?;
            builder.add(&self.format, key, version, stored.bytes())?;
        }
        self.next = self.origins.len().min(self.next + STEP_ROWS);
        if self.next < self.origins.len() || !self.format.work(&mut builder.body)? {
            return Ok(None);
        }
        let mut new = self.builder.take().expect("a builder is open").finish(&self.format)?;
        let was_saved = self.parts.iter().any(|part| part.segment.is_saved());
        if self.must_save || was_saved || new.size_bytes() >= SAVED_BYTES {
            new = self.files.save(&*self.format, &new)?;
        }
        let old = self.parts.drain(..).map(|part| part.segment).collect();
        Ok(Some(Replacement { old, new, origins: std::mem::take(&mut self.origins) }))
    }

    fn begin(&mut self) -> Result<()> {
        for (from, part) in self.parts.iter().enumerate() {
            let live = (0..part.segment.row_count()).filter(|row| part.is_live(*row));
            self.origins.extend(live.map(|row| (from as u32, row as u32)));
        }
        // Reading a key verifies it, so each is read once.
        self.origins.sort_by_cached_key(|(from, row)| {
            self.parts[*from as usize].segment.key(*row as usize)
        });
        let bytes = self.parts.iter().map(live_bytes).sum();
        self.builder = Some(SegmentBuilder::new(self.format.builder(bytes)?));
        Ok(())
    }
}

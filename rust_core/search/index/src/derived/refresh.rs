//! Makes the next generation of an index, in bounded steps.

use phantom_base::sync::Arc;
use phantom_base::{Result, Timestamp};
use phantom_mvcc::key::RelationId;
use phantom_mvcc::{Reader, RowIter};

use super::segment::SegmentBuilder;
use super::{Files, Format, Generation, LiveSegment, Replacement};

/// One step examines this many rows.
pub(super) const STEP_ROWS: usize = 1_024;
/// A new segment of this size gets its file at once.
pub(super) const SAVED_BYTES: usize = 1 << 20;
/// The assumed size of a row, for sizing a builder.
const ROW_BYTES: usize = 256;

/// The parts of the last generation, if there was one, and a replacement for some of them.
type PreviousParts<B> = (Option<Vec<LiveSegment<B>>>, Option<Replacement<B>>);

enum Source {
    /// The keys that may have changed, sorted.
    Keys(std::vec::IntoIter<Vec<u8>>),
    /// All rows, with the next row of each old part.
    Scan(Option<Box<RowIter>>, Vec<usize>),
}

/// A refresh in progress.
pub struct Refresh<F: Format> {
    files: Arc<Files>,
    reader: Reader,
    before: Option<PreviousParts<F::Body>>,
    source: Source,
    parts: Vec<LiveSegment<F::Body>>,
    added: NewSegments<F>,
    /// The files of segments that a replacement has made obsolete.
    obsolete: Vec<u64>,
}

/// The segments of new and changed rows.
struct NewSegments<F: Format> {
    format: Arc<F>,
    expected_bytes: usize,
    builder: Option<SegmentBuilder<F>>,
    parts: Vec<LiveSegment<F::Body>>,
}

impl<F: Format> NewSegments<F> {
    fn add(&mut self, files: &Files, key: &[u8], version: Timestamp, row: &[u8]) -> Result<()> {
        let builder = match &mut self.builder {
            Some(builder) => builder,
            none => none.insert(SegmentBuilder::new(self.format.builder(self.expected_bytes)?)),
        };
        builder.add(&self.format, key, version, row)?;
        if builder.is_full() { self.end_segment(files) } else { Ok(()) }
    }

    fn end_segment(&mut self, files: &Files) -> Result<()> {
        let Some(builder) = self.builder.take() else { return Ok(()) };
        let mut segment = builder.finish(&self.format)?;
        if segment.size_bytes() >= SAVED_BYTES {
            // On a full disk it stays in memory.
            segment = files
                .incidents
                .ok("save of an index", files.save(&*self.format, &segment))
                .unwrap_or(segment);
        }
        self.parts.push(LiveSegment::new(Arc::new(segment), true));
        Ok(())
    }
}

impl<F: Format> Refresh<F> {
    pub(super) fn new(
        format: Arc<F>,
        files: Arc<Files>,
        reader: Reader,
        before: PreviousParts<F::Body>,
        keys: Option<Vec<Vec<u8>>>,
    ) -> Self {
        let expected_bytes = keys.as_ref().map_or(usize::MAX, |keys| keys.len() * ROW_BYTES);
        let source =
            keys.map_or(Source::Scan(None, Vec::new()), |keys| Source::Keys(keys.into_iter()));
        let added = NewSegments { format, expected_bytes, builder: None, parts: Vec::new() };
        let (parts, obsolete) = (Vec::new(), Vec::new());
        Self { files, reader, before: Some(before), source, parts, added, obsolete }
    }

    /// Whether it compares all rows, and so may take long.
    pub fn is_scan(&self) -> bool {
        matches!(self.source, Source::Scan(..))
    }

    /// The reader that sees the rows of its generation.
    pub fn reader(&self) -> &Reader {
        &self.reader
    }

    /// Does some work, blocking on the disk if necessary. Returns the generation at the end.
    pub fn step(&mut self) -> Result<Option<Generation<F::Body>>> {
        if let Some(before) = self.before.take() {
            self.begin(before)?;
        }
        for _ in 0..STEP_ROWS {
            if !self.next_row()? {
                return self.end().map(Some);
            }
        }
        Ok(None)
    }

    fn begin(&mut self, (parts, replacement): PreviousParts<F::Body>) -> Result<()> {
        self.parts = parts.unwrap_or_else(|| {
            let segments = self.files.open_all(&*self.added.format).into_iter();
            segments.map(|segment| LiveSegment::new(Arc::new(segment), false)).collect()
        });
        if let Some(replacement) = replacement {
            self.obsolete = replacement.install(&mut self.parts);
        }
        if let Source::Scan(rows, next) = &mut self.source {
            let damaged = self.parts.extract_if(.., |part| part.segment.is_damaged());
            self.obsolete.extend(damaged.filter_map(|part| part.segment.file));
            let relation = self.files.relation;
            *rows = Some(Box::new(self.reader.scan(&relation.prefix(), &relation.end())?));
            *next = vec![0; self.parts.len()];
            for part in &mut self.parts {
                *part = LiveSegment::new(Arc::clone(&part.segment), false);
            }
        }
        Ok(())
    }

    /// Brings one row up to date; false if none is left.
    fn next_row(&mut self) -> Result<bool> {
        match &mut self.source {
            Source::Keys(keys) => {
                let Some(key) = keys.next() else { return Ok(false) };
                let row = self.reader.get(&self.files.relation.key(&key))?;

                // An indexed copy stays live only if it has the row's current version.
                let mut is_indexed = false;
                for part in &mut self.parts {
                    if let Some(at) = part.segment.find(&key).ok().filter(|at| part.is_live(*at)) {
                        is_indexed =
                            row.as_ref().is_some_and(|row| row.version == part.segment.version(at));
                        part.set_live(at, is_indexed);
                        break;
                    }
                }

                if let Some(row) = row.filter(|_| !is_indexed) {
                    self.added.add(&self.files, &key, row.version, row.bytes())?;
                }
            }
            Source::Scan(rows, next) => {
                let Some(row) = rows.as_mut().expect("`begin` has opened the scan").next()? else {
                    return Ok(false);
                };
                let (_, key) = RelationId::parse(row.key).expect("the key has a relation prefix");
                let mut parts = self.parts.iter_mut().zip(next);
                if !parts.any(|(part, next)| revive(part, next, key, row.version)) {
                    self.added.add(&self.files, key, row.version, row.row)?;
                }
            }
        }
        Ok(true)
    }

    fn end(&mut self) -> Result<Generation<F::Body>> {
        self.added.end_segment(&self.files)?;
        let all = self.parts.drain(..).chain(self.added.parts.drain(..));
        // A segment that has failed a check meanwhile stays, so that the next refresh compares all rows.
        let (parts, dead): (Vec<_>, Vec<_>) =
            all.partition(|part| part.live_count() > 0 || part.segment.is_damaged());
        let dead = dead.iter().filter_map(|part| part.segment.file);
        dead.chain(self.obsolete.drain(..)).for_each(|number| self.files.remove(number));
        Ok(Generation { at: Timestamp(self.reader.visibility().at), parts })
    }
}

/// Advances a part's cursor to a key, and marks the row there as live if it has this key and version. Returns
/// whether it did.
fn revive<B>(part: &mut LiveSegment<B>, next: &mut usize, key: &[u8], version: Timestamp) -> bool {
    let segment = &part.segment;
    while *next < segment.row_count() && segment.key(*next) < key {
        *next += 1;
    }
    let is_here = *next < segment.row_count()
        && segment.version(*next) == version
        && segment.key(*next) == key;
    if is_here {
        part.set_live(*next, true);
    }
    is_here
}

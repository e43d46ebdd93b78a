//! Compares a generation with its rows, in steps.
//!
//! The live rows of each segment are indexed again, and the digests of the two bodies must be equal. A scan
//! then checks that each row is live in exactly one segment. The next refresh mends all differences.

use std::sync::{OnceLock, Weak};

use phantom_base::panics::contain;
use phantom_base::sync::Arc;
use phantom_base::{Error, Result, Timestamp};
use phantom_mvcc::key::RelationId;
use phantom_mvcc::{Reader, RowIter};

use super::refresh::STEP_ROWS;
use super::segment::SegmentBuilder;
use super::{Format, Generation, Index, LiveSegment, Notes};

/// The result of an audit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Findings {
    /// The rows of the table.
    pub rows: u64,
    /// The rows that the index lacks, or has twice.
    pub unmatched_rows: u64,
    /// The segments that have other content than their rows.
    pub wrong_segments: u64,
}

/// The latest request for an audit of one index. Dropping it stops the audit.
#[derive(Default)]
pub(super) struct AuditRequest {
    has_begun: bool,
    result: Arc<OnceLock<Result<Findings>>>,
}

impl<B> Index<B> {
    /// Requests an audit unless one is under way, and returns its result once it has ended. With
    /// `is_new`, the result of an earlier request is discarded.
    pub fn poll_audit(&mut self, is_new: bool) -> Option<Result<Findings>> {
        self.audit.take_if(|request| is_new && request.result.get().is_some());
        self.audit.get_or_insert_default().result.get().cloned()
    }

    /// Starts a requested audit. `reader` must see the rows of the newest generation.
    pub fn begin_audit<F: Format<Body = B>>(
        &mut self,
        format: &Arc<F>,
        reader: &Reader,
    ) -> Option<Audit<F>> {
        let request =
            self.audit.as_mut().filter(|request| !request.has_begun && !self.is_refreshing)?;
        let generation =
            self.generation.clone().filter(|generation| generation.damage().is_none())?;
        request.has_begun = true;
        Some(Audit {
            format: Arc::clone(format),
            relation: self.files.relation,
            reader: reader.clone(),
            generation,
            notes: Arc::clone(&self.notes),
            result: Arc::downgrade(&request.result),
            findings: Findings::default(),
            next_part: 0,
            seeds: Vec::new(),
            builder: None,
            scan: None,
        })
    }
}

impl AuditRequest {
    /// Ends an audit that cannot begin.
    pub fn fail(&mut self, error: Error) {
        if !std::mem::replace(&mut self.has_begun, true) {
            self.result.get_or_init(|| Err(error));
        }
    }
}

/// An audit in progress.
pub struct Audit<F: Format> {
    format: Arc<F>,
    relation: RelationId,
    reader: Reader,
    generation: Arc<Generation<F::Body>>,
    notes: Arc<Notes>,
    result: Weak<OnceLock<Result<Findings>>>,
    findings: Findings,
    next_part: usize,
    /// For each row of that part so far, its number if it is live.
    seeds: Vec<Option<u64>>,
    builder: Option<SegmentBuilder<F>>,
    /// All rows, with the next row of each part.
    scan: Option<(Box<RowIter>, Vec<usize>)>,
}

impl<F: Format> Audit<F> {
    /// Does some work, blocking on the disk if necessary. Returns whether more is left.
    pub fn step(&mut self) -> bool {
        let Some(result) = self.result.upgrade() else { return false };
        let ended = contain("audit of an index", || self.advance()).transpose();
        ended.map(|ended| result.get_or_init(|| ended)).is_none()
    }

    fn advance(&mut self) -> Result<Option<Findings>> {
        let Some(part) = self.generation.parts.get(self.next_part).cloned() else {
            return self.scan_rows();
        };
        if let Some(is_equal) = self.compare(&part)? {
            if !is_equal {
                part.segment.checksums.mark_wrong();
                self.findings.wrong_segments += 1;
            }
            self.next_part += 1;
            self.seeds.clear();
            self.builder = None;
        }
        Ok(None)
    }

    /// Indexes the next rows of a part. After the last, returns whether the part matches them.
    fn compare(&mut self, part: &LiveSegment<F::Body>) -> Result<Option<bool>> {
        let segment = &part.segment;
        let mut builder = match self.builder.take() {
            Some(builder) => builder,
            None if segment.checksums.verify_all().is_some() => return Ok(Some(false)),
            None => SegmentBuilder::new(self.format.builder(segment.row_bytes)?),
        };
        for row in (self.seeds.len()..segment.row_count()).take(STEP_ROWS) {
            self.seeds.push(part.is_live(row).then_some(row as u64));
            if part.is_live(row) {
                let key = segment.key(row);
                let stored = self.reader.get(&self.relation.key(key))?;
                let Some(stored) = stored.filter(|stored| stored.version == segment.version(row))
                else {
                    return Ok(Some(false));
                };
                builder.add(&self.format, key, stored.version, stored.bytes())?;
            }
        }
        if self.seeds.len() < segment.row_count() {
            self.builder = Some(builder);
            return Ok(None);
        }

        let actual = self.format.digest(segment.body(), &self.seeds)?;
        self.seeds.retain(Option::is_some);
        let expected = self.format.digest(builder.finish(&self.format)?.body(), &self.seeds)?;
        Ok(Some(expected.starts_with(&actual)))
    }

    fn scan_rows(&mut self) -> Result<Option<Findings>> {
        let parts = &self.generation.parts;
        let (rows, cursors) = match &mut self.scan {
            Some(scan) => scan,
            none => {
                let rows = self.reader.scan(&self.relation.prefix(), &self.relation.end())?;
                none.insert((Box::new(rows), vec![0; parts.len()]))
            }
        };
        for _ in 0..STEP_ROWS {
            let Some(row) = rows.next()? else {
                if self.findings.unmatched_rows > 0 {
                    self.notes.mark_unknown_until(Timestamp::MIN);
                }
                return Ok(Some(self.findings));
            };
            let (_, key) = RelationId::parse(row.key).expect("the key has a relation prefix");
            let mut copies = 0;
            for (part, cursor) in parts.iter().zip(&mut *cursors) {
                let found = part.segment.find_from(*cursor, key);
                *cursor = found.unwrap_or_else(|next| next);
                copies += usize::from(found.is_ok_and(|at| part.is_live(at)));
            }
            self.findings.rows += 1;
            self.findings.unmatched_rows += u64::from(copies != 1);
        }
        Ok(None)
    }
}

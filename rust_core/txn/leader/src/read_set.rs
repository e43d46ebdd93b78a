//! The keys that a serializable transaction has read, which its commit compares with the writes of others.
//!
//! Storage records each key that it looks up, found or not, and each scan from its start to the last key that it has
//! returned. Index entries are keys like any other. A leader records the statements that it runs. A gateway records
//! those that span, and sends each leader its share.

use phantom_base::sync::{Arc, Mutex};
use phantom_base::{Map, Result, mutant};
use phantom_catalog::Table;
use phantom_executor::{RowSource, ScannedRow};
use phantom_mvcc::KeySpans;
use phantom_mvcc::key::RelationId;

type Span = (Vec<u8>, Vec<u8>);

/// A read set. Clones share it, and workers add to it while they run.
#[derive(Clone, Debug, Default)]
pub struct ReadSet(Arc<Mutex<RecordedReads>>);

#[derive(Debug, Default)]
struct RecordedReads {
    /// `taken` has the keys that `take_new` has returned, and `new` all others.
    taken: KeySpans,
    new: KeySpans,
    /// The open scans, by number. That of a cursor may still be open at the commit.
    scans: Map<u64, Arc<Mutex<ScanProgress>>>,
    next_scan: u64,
}

#[derive(Debug)]
struct ScanProgress {
    relation: RelationId,
    span: Span,
    is_backward: bool,
    /// The last key returned, without its relation.
    last: Option<Vec<u8>>,
    has_ended: bool,
}

impl ScanProgress {
    /// The part of the span that the scan has passed, with its gaps and deleted keys.
    fn visited(&self) -> Option<Span> {
        let (start, end) = self.span.clone();
        if self.has_ended && !mutant!("skipped_keys_not_read") || mutant!("read_beyond_its_limit") {
            return Some((start, end));
        }
        let last = self.relation.key(self.last.as_ref()?);
        let start = if mutant!("gaps_not_read") { last.clone() } else { start };
        Some(if self.is_backward { (last, end) } else { (start, [&last[..], &[0]].concat()) })
    }
}

impl RecordedReads {
    fn add_open_scans(&mut self) {
        self.new.extend(self.scans.values().filter_map(|scan| scan.lock().visited()));
    }
}

impl ReadSet {
    /// Records the read of one key.
    pub fn add_key(&self, key: &[u8]) {
        if !mutant!("fetched_rows_not_read") {
            self.0.lock().new.add_key(key);
        }
    }

    /// Records the reads of ranges of keys.
    pub fn add(&self, spans: impl IntoIterator<Item = Span>) {
        self.0.lock().new.extend(spans);
    }

    /// Adds all rows of a table.
    pub fn add_table(&self, table: &Table) {
        let relations = table.sets().map(|set| RelationId { set, number: table.storage_id });
        self.add(relations.map(|relation| (relation.prefix().to_vec(), relation.end().to_vec())));
    }

    /// Makes a scan over `span` record its progress.
    pub fn record(
        &self,
        rows: Box<dyn RowSource>,
        relation: RelationId,
        span: Span,
        is_backward: bool,
    ) -> Box<dyn RowSource> {
        let progress = Arc::new(Mutex::new(ScanProgress {
            relation,
            span,
            is_backward,
            last: None,
            has_ended: false,
        }));
        let mut state = self.0.lock();
        let number = state.next_scan;
        state.next_scan += 1;
        state.scans.insert(number, Arc::clone(&progress));
        Box::new(RecordedScan { rows, progress, number, reads: self.clone() })
    }

    /// The spans under a prefix that may have been read since the last call.
    pub fn take_new(&self, prefix: &[u8]) -> Vec<Span> {
        let mut state = self.0.lock();
        state.add_open_scans();
        let spans = state.new.take_under(prefix);
        state.taken.extend(spans.iter().cloned());
        spans
    }

    /// All keys under a prefix that have been read.
    pub fn all(&self, prefix: &[u8]) -> KeySpans {
        let mut state = self.0.lock();
        state.add_open_scans();
        let mut all = KeySpans::default();
        all.extend(state.taken.under(prefix).into_iter().chain(state.new.under(prefix)));
        all
    }
}

struct RecordedScan {
    rows: Box<dyn RowSource>,
    progress: Arc<Mutex<ScanProgress>>,
    number: u64,
    reads: ReadSet,
}

impl RowSource for RecordedScan {
    fn skipped(&self) -> u64 {
        self.rows.skipped()
    }

    fn next(&mut self) -> Result<Option<ScannedRow<'_>>> {
        let row = self.rows.next()?;
        let mut progress = self.progress.lock();
        match &row {
            Some(row) => row.key.clone_into(progress.last.get_or_insert_default()),
            None => progress.has_ended = true,
        }
        Ok(row)
    }
}

impl Drop for RecordedScan {
    fn drop(&mut self) {
        let visited = self.progress.lock().visited();
        let mut state = self.reads.0.lock();
        state.scans.remove(&self.number);
        state.new.extend(visited);
    }
}

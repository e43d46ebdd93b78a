//! An index of one relation in one replica, kept equal to its rows.
//!
//! A *segment* is immutable. It lists the keys and versions of some rows, and has a *body* in the index's `Format`.
//! A *generation* is a list of segments with a bitmap of live rows for each. It holds exactly the rows that a reader
//! at its timestamp sees.
//!
//! The apply worker notes written keys, and a refresh looks those up. If keys are unknown, as after a start or an
//! installed snapshot, the refresh compares all rows with the segments, and indexes only those that differ. So segment
//! files need no manifest, no sync and no tombstones: a file that is missing, torn or out of date costs only time.
//!
//! ```text
//! notes    keys written since the last refresh     refresh   makes the next generation
//! segment  segments, their files and bitmaps       maintain  merges and saves segments
//! checksums  verifies mapped files as they are read  audit   compares a generation with its rows
//! ```

mod audit;
mod checksums;
mod maintain;
mod notes;
mod refresh;
mod segment;
#[cfg(test)]
mod tests;

use phantom_base::sync::Arc;
use phantom_base::{Error, Nanos, Result, Timestamp, sqlstate};
use phantom_lsm::Visibility;
use phantom_mvcc::Reader;

use self::audit::AuditRequest;
pub use self::audit::{Audit, Findings};
pub use self::checksums::Checksums;
pub(crate) use self::maintain::parts_that_fit;
pub use self::maintain::{Maintenance, Replacement};
pub use self::notes::Notes;
pub use self::refresh::Refresh;
pub(crate) use self::segment::binary_search;
pub use self::segment::{Bytes, Files, LiveSegment, Segment, remove_files_except};

/// The format of an index's segment bodies.
pub trait Format: Send + Sync + 'static {
    /// A body that is being built.
    type Builder: Send;
    /// An opened body.
    type Body: Send + Sync;

    /// This many segments of similar size are merged.
    const FAN_IN: usize = 8;
    /// A segment ends at this many bytes of rows, as `weight` counts them.
    const ROW_BYTES_MAX: usize = 128 << 20;

    /// The bytes that a row counts for.
    fn weight(&self, row: &[u8]) -> usize {
        row.len()
    }
    /// Does a bounded part of a merge's work after its last row. Returns whether `finish` may be called.
    fn work(&self, _builder: &mut Self::Builder) -> Result<bool> {
        Ok(true)
    }
    /// The parts to merge before any others, if the format has a reason of its own.
    fn overdue(&self, _parts: &[LiveSegment<Self::Body>]) -> Option<Vec<LiveSegment<Self::Body>>> {
        None
    }
    /// Like `finish`, for a body that begins at this offset of its file.
    fn finish_at(&self, builder: Self::Builder, _offset: usize) -> Result<Vec<u8>> {
        self.finish(builder)
    }

    /// Begins a body for about this many bytes of rows.
    fn builder(&self, expected_bytes: usize) -> Result<Self::Builder>;
    /// Adds the next row. Rows come in key order, and are numbered from 0.
    fn add(&self, builder: &mut Self::Builder, row: &[u8]) -> Result<()>;
    /// The bytes of a finished body.
    fn finish(&self, builder: Self::Builder) -> Result<Vec<u8>>;
    /// Opens a body whose checksum has passed. Fails for a body that this format cannot use.
    /// The body must verify the bytes that it reads later.
    fn open(&self, bytes: Bytes, checksums: &Arc<Checksums>) -> Result<Self::Body>;
    /// Hashes the content of each row that has a seed, and returns one sum for each field. The sums must not
    /// depend on the other rows. An older body may lack the last fields.
    fn digest(&self, body: &Self::Body, seeds: &[Option<u64>]) -> Result<Vec<u64>>;
}

/// The state of an index at one timestamp.
pub struct Generation<B> {
    /// The timestamp.
    pub at: Timestamp,
    /// Its segments, each with at least one live row.
    pub parts: Vec<LiveSegment<B>>,
}

impl<B> Generation<B> {
    /// The checksums of its segments.
    pub fn checksums(&self) -> impl Iterator<Item = &Arc<Checksums>> {
        self.parts.iter().map(|part| &part.segment.checksums)
    }

    /// The damage that a read has found in this generation. Results that were computed from it are invalid.
    pub fn damage(&self) -> Option<&Error> {
        self.checksums().find_map(|checksums| checksums.damage())
    }

    /// Checks the result of a read. Bytes that change after their check can cause an internal error, so all
    /// segments are verified after one.
    pub fn verified<T>(&self, result: Result<T>) -> Result<T> {
        if result.as_ref().is_err_and(|error| error.sqlstate == sqlstate::INTERNAL_ERROR) {
            self.checksums().for_each(|checksums| _ = checksums.verify_all());
        }
        self.damage().map_or(result, |damage| Err(damage.clone()))
    }
}

/// One index. Its owner runs the jobs that it hands out, one refresh and one maintenance at a time.
pub struct Index<B> {
    files: Arc<Files>,
    notes: Arc<Notes>,
    /// `None` until the first refresh has ended.
    generation: Option<Arc<Generation<B>>>,
    is_refreshing: bool,
    is_maintaining: bool,
    /// The result of a maintenance, which the next refresh installs.
    replacement: Option<Replacement<B>>,
    /// Since when the generation has had a segment without a file.
    unsaved_since: Option<Nanos>,
    audit: Option<AuditRequest>,
}

impl<B: Send + Sync> Index<B> {
    /// An index whose first refresh opens its files. `notes` must receive all writes from now on.
    pub fn new(files: Files, notes: Arc<Notes>) -> Self {
        Self {
            files: Arc::new(files),
            notes,
            generation: None,
            is_refreshing: false,
            is_maintaining: false,
            replacement: None,
            unsaved_since: None,
            audit: None,
        }
    }

    /// The newest generation, if there is one yet.
    pub fn generation(&self) -> Option<&Arc<Generation<B>>> {
        self.generation.as_ref()
    }

    fn undamaged_generation(&self) -> Option<&Arc<Generation<B>>> {
        self.generation.as_ref().filter(|generation| generation.damage().is_none())
    }

    /// Its notes.
    pub fn notes(&self) -> &Notes {
        &self.notes
    }

    /// The generation, if a reader with this visibility sees the same rows. The visibility must have been
    /// taken before the call.
    pub fn current(&self, visibility: &Visibility) -> Option<&Arc<Generation<B>>> {
        self.undamaged_generation()
            .filter(|_| !self.is_refreshing && !self.notes.has_changes(visibility))
    }

    /// Whether a refresh could start, and has a reason to.
    pub fn wants_refresh(&self, visibility: &Visibility) -> bool {
        !self.is_refreshing && (self.replacement.is_some() || self.current(visibility).is_none())
    }

    /// Whether a refresh should not wait for its usual time.
    pub fn is_refresh_urgent(&self) -> bool {
        self.undamaged_generation().is_none()
            || self.replacement.is_some()
            || self.notes.is_filling_up()
    }

    /// Starts a refresh to the rows of `reader`. `aborted` lists the intents that will never commit, sorted.
    pub fn refresh<F: Format<Body = B>>(
        &mut self,
        format: Arc<F>,
        reader: Reader,
        aborted: &[u64],
    ) -> Refresh<F> {
        assert!(!std::mem::replace(&mut self.is_refreshing, true), "a refresh is already running");
        let keys = self
            .notes
            .take(reader.visibility(), aborted)
            .filter(|_| self.undamaged_generation().is_some());
        let parts = self.generation.as_ref().map(|generation| generation.parts.clone());
        let replacement = self.replacement.take();
        Refresh::new(format, Arc::clone(&self.files), reader, (parts, replacement), keys)
    }

    /// Takes the result of the refresh. After a failure, the next one compares all rows.
    pub fn finish_refresh(&mut self, result: Option<Generation<B>>, now: Nanos) {
        self.is_refreshing = false;
        let Some(generation) = result else {
            if let Some(audit) = &mut self.audit {
                let message = "the index cannot be built; the node's log has the cause";
                audit.fail(Error::new(sqlstate::INDEX_CORRUPTED, message));
            }
            return self.notes.mark_unknown_until(Timestamp::MIN);
        };
        let has_unsaved = generation.parts.iter().any(|part| !part.segment.is_saved());
        self.unsaved_since = has_unsaved.then(|| self.unsaved_since.unwrap_or(now));
        self.generation = Some(Arc::new(generation));
    }

    /// Starts a merge or a save, if one is due. `reader` must see the rows of the newest generation.
    pub fn maintain<F: Format<Body = B>>(
        &mut self,
        format: &Arc<F>,
        reader: &Reader,
        now: Nanos,
    ) -> Option<Maintenance<F>> {
        if self.is_maintaining || self.is_refreshing || self.replacement.is_some() {
            return None;
        }
        let unsaved_ns = self.unsaved_since.map_or(0, |since| now - since);
        let parts = maintain::choose(&**format, &self.undamaged_generation()?.parts, unsaved_ns)?;
        self.is_maintaining = true;
        Some(Maintenance::new(Arc::clone(format), Arc::clone(&self.files), reader.clone(), parts))
    }

    /// Takes the result of the maintenance.
    pub fn finish_maintenance(&mut self, result: Option<Replacement<B>>) {
        self.is_maintaining = false;
        self.replacement = result;
    }
}

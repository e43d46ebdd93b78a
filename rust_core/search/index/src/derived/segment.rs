//! Segments, their files, and the bitmaps of their live rows.
//!
//! ```text
//! file  "PDBSEG01" | rows u64 | key bytes u64 | row bytes u64 | [version u64, end of key u64] for each row
//!       | keys in order | body | XXH3-64 of all that                              little endian
//! name  SET-RELATION-NUMBER.seg
//! ```

use std::io;
use std::path::{Path, PathBuf};

use phantom_base::sync::{Arc, AtomicU64, Ordering};
use phantom_base::{Error, Result, Set, Timestamp, sqlstate};
use phantom_lsm::Incidents;
use phantom_mvcc::key::RelationId;
use phantom_vfs::{FileClass, Mapped, OpenMode, Vfs, read_up_to, write_all_at};
use xxhash_rust::xxh3::xxh3_64;

use super::{Checksums, Format};
/// Shared bytes, in memory or in a mapped file.
pub use tantivy::directory::OwnedBytes as Bytes;

const MAGIC: &[u8; 8] = b"PDBSEG01";
const HEADER_BYTES: usize = 32;
const ENTRY_BYTES: usize = 16;
const READ_BYTES: usize = 256 << 10;

/// A segment ends at this many rows.
pub(super) const ROWS_MAX: usize = 1 << 18;

/// Some rows' keys and versions, and a body over those rows.
pub struct Segment<B> {
    bytes: Bytes,
    row_count: usize,
    /// The size of the rows that it was built from.
    pub(super) row_bytes: usize,
    /// The number of its file, once it has one.
    pub(super) file: Option<u64>,
    pub(super) checksums: Arc<Checksums>,
    body: B,
}

fn word(bytes: &[u8], at: usize) -> Option<u64> {
    Some(u64::from_le_bytes(*bytes.get(at..)?.first_chunk()?))
}

impl<B> Segment<B> {
    fn open<F: Format<Body = B>>(
        format: &F,
        bytes: Bytes,
        file: Option<u64>,
        checksums: Arc<Checksums>,
    ) -> Result<Self> {
        let damaged = || {
            checksums.mark_damaged(0);
            Error::new(sqlstate::INDEX_CORRUPTED, "a segment of an index is damaged")
        };
        let (content, sum) = bytes.split_last_chunk::<8>().ok_or_else(damaged)?;
        if !content.starts_with(MAGIC) || xxh3_64(content) != u64::from_le_bytes(*sum) {
            return Err(damaged());
        }
        let field = |at| word(content, at).map(|number| number as usize).ok_or_else(damaged);
        let (row_count, key_bytes, row_bytes) = (field(8)?, field(16)?, field(24)?);
        let body = HEADER_BYTES + row_count * ENTRY_BYTES + key_bytes..content.len();
        content.get(body.clone()).ok_or_else(damaged)?;
        let body = format.open(bytes.slice(body), &checksums)?;
        Ok(Self { bytes, row_count, row_bytes, file, checksums, body })
    }

    /// The number of its rows, live or not.
    pub fn row_count(&self) -> usize {
        self.row_count
    }

    /// Its size in bytes.
    pub fn size_bytes(&self) -> usize {
        self.bytes.len()
    }

    /// Whether it has a file.
    pub fn is_saved(&self) -> bool {
        self.file.is_some()
    }

    pub(super) fn is_damaged(&self) -> bool {
        self.checksums.damage().is_some()
    }

    /// Its body.
    pub fn body(&self) -> &B {
        &self.body
    }

    fn entry(&self, row: usize, offset: usize) -> u64 {
        word(&self.bytes, HEADER_BYTES + row * ENTRY_BYTES + offset)
            .expect("the segment was validated when it was opened")
    }

    fn verify_entries(&self, first: usize, last: usize) {
        self.checksums
            .verify(&self.bytes[HEADER_BYTES..][first * ENTRY_BYTES..(last + 1) * ENTRY_BYTES]);
    }

    /// The version of a row.
    pub fn version(&self, row: usize) -> Timestamp {
        self.verify_entries(row, row);
        Timestamp(self.entry(row, 0))
    }

    /// The key of a row, without its relation.
    pub fn key(&self, row: usize) -> &[u8] {
        let key = self.unverified_key(row);
        self.verify_entries(row.saturating_sub(1), row);
        self.checksums.verify(key);
        key
    }

    fn unverified_key(&self, row: usize) -> &[u8] {
        let keys = HEADER_BYTES + self.row_count * ENTRY_BYTES;
        let start = row.checked_sub(1).map_or(0, |before| self.entry(before, 8));
        self.bytes[keys..].get(start as usize..self.entry(row, 8) as usize).unwrap_or_default()
    }

    /// Verifies the keys at which a binary search has ended. If those are undamaged, its result is right.
    fn verified(
        &self,
        found: std::result::Result<usize, usize>,
    ) -> std::result::Result<usize, usize> {
        let rows = match found {
            Ok(row) => row..row + 1,
            Err(next) => next.saturating_sub(1)..self.row_count.min(next + 1),
        };
        rows.for_each(|row| _ = self.key(row));
        found
    }

    /// The row with a key, or else the number of rows with smaller keys.
    pub fn find(&self, key: &[u8]) -> std::result::Result<usize, usize> {
        self.verified(binary_search(self.row_count, |row| self.unverified_key(row).cmp(key)))
    }

    /// Like `find`, for a key that is probably not far behind the row `from`, and certainly not before it.
    pub fn find_from(&self, from: usize, key: &[u8]) -> std::result::Result<usize, usize> {
        let (mut low, mut width) = (from, 32);
        while low + width < self.row_count && self.unverified_key(low + width) <= key {
            (low, width) = (low + width, width * 2);
        }
        let found = binary_search(width.min(self.row_count - low), |at| {
            self.unverified_key(low + at).cmp(key)
        });
        self.verified(found.map(|at| low + at).map_err(|at| low + at))
    }
}

/// Like `slice::binary_search_by`, over the positions below `count`.
pub(crate) fn binary_search(
    count: usize,
    compare: impl Fn(usize) -> std::cmp::Ordering,
) -> std::result::Result<usize, usize> {
    let (mut low, mut high) = (0, count);
    while low < high {
        let middle = low.midpoint(high);
        match compare(middle) {
            std::cmp::Ordering::Less => low = middle + 1,
            std::cmp::Ordering::Equal => return Ok(middle),
            std::cmp::Ordering::Greater => high = middle,
        }
    }
    Err(low)
}

/// A segment that is being built.
pub(super) struct SegmentBuilder<F: Format> {
    entries: Vec<u8>,
    keys: Vec<u8>,
    row_bytes: usize,
    pub body: F::Builder,
}

impl<F: Format> SegmentBuilder<F> {
    pub fn new(body: F::Builder) -> Self {
        Self { entries: Vec::new(), keys: Vec::new(), row_bytes: 0, body }
    }

    /// Adds a row whose key is greater than all before.
    pub fn add(&mut self, format: &F, key: &[u8], version: Timestamp, row: &[u8]) -> Result<()> {
        self.keys.extend_from_slice(key);
        self.entries.extend(version.0.to_le_bytes());
        self.entries.extend((self.keys.len() as u64).to_le_bytes());
        self.row_bytes += format.weight(row);
        format.add(&mut self.body, row)
    }

    pub fn is_full(&self) -> bool {
        self.entries.len() / ENTRY_BYTES >= ROWS_MAX || self.row_bytes >= F::ROW_BYTES_MAX
    }

    pub fn finish(self, format: &F) -> Result<Segment<F::Body>> {
        let header = [self.entries.len() / ENTRY_BYTES, self.keys.len(), self.row_bytes];
        let header = header.map(|number| (number as u64).to_le_bytes());
        let body =
            format.finish_at(self.body, HEADER_BYTES + self.entries.len() + self.keys.len())?;
        let mut bytes =
            [MAGIC, header.as_flattened(), &self.entries, &self.keys, &body, &[0; 8]].concat();
        let (content, sum) = bytes.split_last_chunk_mut::<8>().expect("the checksum was appended");
        *sum = xxh3_64(content).to_le_bytes();
        Segment::open(format, Bytes::new(bytes), None, Arc::default())
    }
}

/// A segment within a generation, with the bitmap of its rows that are live in that generation.
pub struct LiveSegment<B> {
    /// The segment.
    pub segment: Arc<Segment<B>>,
    live: Arc<Vec<u64>>,
    live_count: usize,
}

impl<B> Clone for LiveSegment<B> {
    fn clone(&self) -> Self {
        Self { segment: Arc::clone(&self.segment), live: Arc::clone(&self.live), ..*self }
    }
}

impl<B> LiveSegment<B> {
    /// A part whose rows are all live, or none.
    pub(super) fn new(segment: Arc<Segment<B>>, is_live: bool) -> Self {
        let rows = segment.row_count();
        let live = Arc::new(vec![if is_live { u64::MAX } else { 0 }; rows.div_ceil(64)]);
        Self { segment, live, live_count: if is_live { rows } else { 0 } }
    }

    /// Whether a row of the segment is a row of the generation.
    #[inline]
    pub fn is_live(&self, row: usize) -> bool {
        self.live[row / 64] >> (row % 64) & 1 == 1
    }

    /// The number of live rows.
    pub fn live_count(&self) -> usize {
        self.live_count
    }

    pub(super) fn set_live(&mut self, row: usize, is_live: bool) {
        if self.is_live(row) != is_live {
            Arc::make_mut(&mut self.live)[row / 64] ^= 1 << (row % 64);
            self.live_count = if is_live { self.live_count + 1 } else { self.live_count - 1 };
        }
    }
}

/// The segment files of one index.
pub struct Files {
    fs: Arc<dyn Vfs>,
    dir: PathBuf,
    /// The indexed relation, and the one that names the files.
    pub(super) relation: RelationId,
    name: RelationId,
    next: AtomicU64,
    pub(super) incidents: Arc<Incidents>,
}

fn parse_name(name: &std::ffi::OsStr) -> Option<(RelationId, u64)> {
    let mut fields = name.to_str()?.strip_suffix(".seg")?.splitn(3, '-');
    let relation =
        RelationId { set: fields.next()?.parse().ok()?, number: fields.next()?.parse().ok()? };
    Some((relation, fields.next()?.parse().ok()?))
}

/// Removes the segment files of all relations but these. Whatever fails is left for the next call.
pub fn remove_files_except(
    fs: &dyn Vfs,
    dir: &Path,
    kept: &Set<RelationId>,
    incidents: &Incidents,
) {
    for name in list_files(fs, dir, incidents) {
        if parse_name(&name).is_some_and(|(relation, _)| !kept.contains(&relation)) {
            remove_file(fs, &dir.join(name), incidents);
        }
    }
}

impl Files {
    /// The files of a relation's index. The directory is created with the first of them.
    pub fn new(
        fs: Arc<dyn Vfs>,
        dir: &Path,
        relation: RelationId,
        incidents: Arc<Incidents>,
    ) -> Self {
        Self {
            fs,
            dir: dir.to_owned(),
            relation,
            name: relation,
            next: AtomicU64::new(1),
            incidents,
        }
    }

    /// Names the files after another relation number, so that a relation can have several indexes.
    #[must_use]
    pub fn numbered(self, number: u32) -> Self {
        Self { name: RelationId { number, ..self.name }, ..self }
    }

    fn path(&self, number: u64) -> PathBuf {
        self.dir.join(format!("{}-{}-{number}.seg", self.name.set, self.name.number))
    }

    fn open<F: Format>(&self, format: &F, number: u64) -> Result<Segment<F::Body>> {
        let file = self.fs.open(&self.path(number), OpenMode::Read, FileClass::Derived);
        let bytes = match file.and_then(|file| file.map()).map_err(|error| io_error(&error))? {
            Mapped::Real(map) => Bytes::new(map),
            Mapped::Copied(bytes) => Bytes::new(bytes),
        };
        let checksums =
            Checksums::of_file(self.path(number), bytes.clone(), Arc::clone(&self.incidents));
        Segment::open(format, bytes, Some(number), Arc::new(checksums))
    }

    /// A bad sector fails this read. In a mapped file it would end the process, at every start.
    fn read_through(&self, number: u64) -> io::Result<()> {
        let file = self.fs.open(&self.path(number), OpenMode::Read, FileClass::Derived)?;
        let mut buffer = vec![0; READ_BYTES];
        for offset in (0..file.len()?).step_by(READ_BYTES) {
            read_up_to(&*file, &mut buffer, offset)?;
        }
        Ok(())
    }

    /// Opens all files, the largest first, and removes those that are damaged or of another format.
    pub(super) fn open_all<F: Format>(&self, format: &F) -> Vec<Segment<F::Body>> {
        let names = list_files(&*self.fs, &self.dir, &self.incidents);
        let own_files = names
            .iter()
            .filter_map(|name| parse_name(name))
            .filter(|(relation, _)| *relation == self.name);
        let mut segments = Vec::new();
        for number in own_files.map(|(_, number)| number).collect::<Set<u64>>() {
            self.next.fetch_max(number.saturating_add(1), Ordering::Relaxed);
            let read = self.read_through(number).map_err(|error| io_error(&error));
            match read.and_then(|()| self.open(format, number)) {
                Ok(segment) => segments.push(segment),
                Err(error) => {
                    if error.sqlstate == sqlstate::IO_ERROR {
                        self.incidents.report_failure("load of an index", &error);
                    }
                    self.remove(number);
                }
            }
        }
        segments.sort_by_key(|segment| std::cmp::Reverse(segment.row_count()));
        segments
    }

    /// Writes a segment to a file, and opens that in its place.
    pub(super) fn save<F: Format>(
        &self,
        format: &F,
        segment: &Segment<F::Body>,
    ) -> Result<Segment<F::Body>> {
        let number = self.next.fetch_add(1, Ordering::Relaxed);
        // The directory usually exists already; any other failure is reported below.
        let _ = self.fs.make_dir(&self.dir);
        let file = self
            .fs
            .create(&self.path(number), FileClass::Derived)
            .map_err(|error| io_error(&error))?;
        let written = write_all_at(&*file, &segment.bytes, 0).map_err(|error| io_error(&error));
        written.and_then(|()| self.open(format, number)).inspect_err(|_| self.remove(number))
    }

    /// Removes a file. A file that remains is removed at the next start, since none of its rows is
    /// needed.
    pub(super) fn remove(&self, number: u64) {
        remove_file(&*self.fs, &self.path(number), &self.incidents);
    }
}

fn io_error(error: &io::Error) -> Error {
    Error::new(sqlstate::IO_ERROR, format!("cannot use a segment of an index: {error}"))
}

/// Lists a directory, which does not exist before its first file.
fn list_files(fs: &dyn Vfs, dir: &Path, incidents: &Incidents) -> Vec<std::ffi::OsString> {
    match fs.list(dir) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
        listed => incidents.ok("listing of the index files", listed).unwrap_or_default(),
    }
}

fn remove_file(fs: &dyn Vfs, path: &Path, incidents: &Incidents) {
    if let Err(error) = fs.remove(path)
        && error.kind() != io::ErrorKind::NotFound
    {
        incidents
            .report_failure("removal of an index file", &format!("{}: {error}", path.display()));
    }
}

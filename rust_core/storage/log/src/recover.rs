//! Log recovery: replays the valid records and distinguishes a torn tail from corruption.
//!
//! - Every segment but the last must verify completely, up to its trailer.
//! - In the last segment, the first invalid frame ends the log. If a later frame proves that those
//!   bytes were durable, they are corrupt, and the open fails with the file and offset. Otherwise
//!   they are a torn tail that was never acknowledged: recovery writes a trailer there and syncs.
//! - Later files are preallocated segments without records, and are removed. The very last may lack
//!   a header if an older release was creating it (this release names a file last). Old frames in a
//!   recycled file are ignored: their addresses are below the log's end.
//! - `*.tmp` files are not part of the log and are removed.
//!
//! If the process died and the machine did not, the data read may exist only in the page cache. A
//! sync is not enough to make it durable: after a failed one, Linux marks the unwritten pages
//! clean. So the tail of the last segment is rewritten and synced before the open reports the log's
//! contents.
//!
//! Recovery is idempotent: a crash during it leaves a log that recovers to the same state.

use std::io;
use std::path::Path;
use std::sync::Arc;

use phantom_base::{Lsn, mark, mutant};
use phantom_vfs::{FileClass, OpenMode, Vfs, VfsFile, read_exact_at, write_all_at};

use crate::frame::{Decoded, Framing, PAGE, holds_frame_from};
use crate::header::{FILE_HEADER, FORMAT, FileHeader};
use crate::index::{Index, Segment};
use crate::record::Record;
use crate::segment::{MAGIC, path_of, temporary_path_of};
use crate::{Error, LogOptions, Recovered, Result, codec};

/// The address of a new database's first segment. It is above 0 so that 0 precedes all records.
const FIRST_BASE: Lsn = Lsn(PAGE);

/// The result of recovery: the next segment's number and base, and the end of the log.
pub(crate) struct Outcome {
    pub next: (u64, Lsn),
    pub end: Lsn,
    pub recovered: Recovered,
}

struct Recovery<'a> {
    fs: &'a dyn Vfs,
    dir: &'a Path,
    options: &'a LogOptions,
    index: &'a mut Index,
    sink: &'a mut dyn FnMut(Lsn, Record<'_>) -> Result<()>,
    outcome: Outcome,
}

/// Reads every segment of `dir` into `index`; batches go to `sink`.
pub(crate) fn recover(
    fs: &dyn Vfs,
    dir: &Path,
    options: &LogOptions,
    index: &mut Index,
    sink: &mut dyn FnMut(Lsn, Record<'_>) -> Result<()>,
) -> Result<Outcome> {
    let outcome =
        Outcome { next: (1, FIRST_BASE), end: FIRST_BASE, recovered: Recovered::default() };
    let mut recovery = Recovery { fs, dir, options, index, sink, outcome };

    // Segment numbers must have no gaps.
    let mut numbers = recovery.numbers_of(".log")?;
    if let Some(pair) = numbers.windows(2).find(|pair| pair[0] + 1 != pair[1]) {
        let file = path_of(dir, pair[0] + 1);
        return Err(Error::Corruption { file, offset: 0, what: "a segment is missing" });
    }

    // Replay the segments that are in use.
    let unused = numbers.split_off(recovery.count_used_segments(&numbers)?);
    for (i, number) in numbers.iter().enumerate() {
        recovery.segment(*number, i + 1 == numbers.len())?;
    }

    // Remove the later ones newest first, so that a crash leaves no gap.
    for number in unused.iter().rev() {
        recovery.remove(&path_of(dir, *number))?;
    }
    for number in recovery.numbers_of(".tmp")? {
        recovery.remove(&temporary_path_of(dir, number))?;
    }

    if recovery.index.has_missing_entries() {
        let what = "a stream lacks entries that were never released";
        return Err(Error::Corruption { file: dir.to_owned(), offset: 0, what });
    }
    Ok(recovery.outcome)
}

fn failed(what: &str, path: &Path, error: &io::Error) -> Error {
    Error::io(format!("{what} {}", path.display()), error)
}

impl Recovery<'_> {
    /// The sorted numbers of the files whose names have this suffix.
    fn numbers_of(&self, ending: &str) -> Result<Vec<u64>> {
        let names = self.fs.list(self.dir).map_err(|e| failed("list", self.dir, &e))?;
        let mut numbers: Vec<u64> = names
            .iter()
            .filter_map(|name| name.to_str()?.strip_suffix(ending)?.parse().ok())
            .collect();
        numbers.sort_unstable();
        Ok(numbers)
    }

    /// Removes a file that the log does not need. Each removal is synced before the next, because a gap
    /// between segments would look like a lost file.
    fn remove(&self, path: &Path) -> Result<()> {
        self.fs.remove(path).map_err(|e| failed("remove", path, &e))?;
        self.fs.sync_dir(self.dir).map_err(|e| failed("sync", self.dir, &e))
    }

    /// Counts the segments in use: all up to the last that contains a frame. The first always
    /// counts, because it determines where the log's addresses continue.
    fn count_used_segments(&mut self, numbers: &[u64]) -> Result<usize> {
        for (i, number) in numbers.iter().enumerate().rev() {
            let path = path_of(self.dir, *number);
            let (_, bytes) = self.load(&path, OpenMode::Read)?;
            let is_last = i + 1 == numbers.len();
            let Some(header) = FileHeader::decode(&bytes, MAGIC) else {
                if is_last && self.was_never_used(&bytes, i.checked_sub(1).map(|i| numbers[i]))? {
                    mark!("log_file_without_header_removed");
                    continue;
                }
                return Err(Error::Corruption {
                    file: path,
                    offset: 0,
                    what: "invalid file header",
                });
            };
            self.check_header(&header, *number, &path)?;
            let framing = Framing::new(&self.options.database, header.base);
            if i == 0 || framing.has_frame_from(&bytes, FILE_HEADER) {
                return Ok(i + 1);
            }
            mark!("segment_made_ahead_removed");
            self.advance_base_past(&header, bytes.len() as u64);
        }
        Ok(0)
    }

    /// Whether a file without a header was never used as this segment: it has no frames, or only
    /// recycled ones from before the previous segment.
    fn was_never_used(&self, bytes: &[u8], before: Option<u64>) -> Result<bool> {
        let mut previous_base = Lsn(0);
        if let (Some(number), false) = (before, mutant!("earlier_life_taken_for_damage")) {
            let (_, bytes) = self.load(&path_of(self.dir, number), OpenMode::Read)?;
            previous_base =
                FileHeader::decode(&bytes, MAGIC).map_or(previous_base, |header| header.base);
        }
        Ok(!holds_frame_from(&self.options.database, bytes, previous_base))
    }

    /// Moves the next segment's base past this file, so that no address is reused.
    fn advance_base_past(&mut self, header: &FileHeader, len: u64) {
        let used = len.max(u64::from(self.options.segment_bytes)).next_multiple_of(PAGE);
        let next = &mut self.outcome.next.1;
        *next = (*next).max(Lsn(header.base.0 + used));
    }

    fn load(&self, path: &Path, mode: OpenMode) -> Result<(Arc<dyn VfsFile>, Vec<u8>)> {
        let file = self.fs.open(path, mode, FileClass::Log);
        let file: Arc<dyn VfsFile> = Arc::from(file.map_err(|e| failed("open", path, &e))?);
        let len = file.len().map_err(|e| failed("measure", path, &e))?;
        let mut bytes = vec![0; len as usize];
        read_exact_at(&*file, &mut bytes, 0).map_err(|e| Error::unreadable(path, 0, &e))?;
        Ok((file, bytes))
    }

    fn segment(&mut self, number: u64, is_last: bool) -> Result<()> {
        let path = path_of(self.dir, number);
        let mode = if is_last { OpenMode::Write } else { OpenMode::Read };
        let (file, bytes) = self.load(&path, mode)?;
        let len = bytes.len() as u64;
        let Some(header) = FileHeader::decode(&bytes, MAGIC) else {
            return Err(Error::Corruption { file: path, offset: 0, what: "invalid file header" });
        };
        self.check_header(&header, number, &path)?;
        if header.base < self.outcome.end {
            let what = "the segment begins before its predecessor ends";
            return Err(Error::Corruption { file: path, offset: 0, what });
        }
        self.outcome.recovered.bytes += len;

        let framing = Framing::new(&self.options.database, header.base);
        self.index.segments.insert(header.base, Segment::new(number, header.base, true));
        let (stop, last_at) = self.records(&framing, &bytes, &path)?;
        let durable = framing.durable_before(&bytes, last_at).max(FILE_HEADER);
        let rewrite_tail = |end: u64| {
            write_all_at(&*file, &bytes[durable as usize..end as usize], durable)
                .map_err(|e| failed("write", &path, &e))?;
            file.sync_data().map_err(|e| failed("sync", &path, &e))
        };
        let end = match stop {
            Stop::Trailer(end) => {
                if is_last {
                    rewrite_tail(end)?;
                }
                end
            }
            Stop::At { bad, end } => {
                if !is_last || framing.proves_durable(&bytes, bad) {
                    let what = if bad < len {
                        "invalid frame in synced data"
                    } else {
                        "the trailer is missing"
                    };
                    return Err(Error::Corruption { file: path, offset: bad, what });
                }
                let torn = framing.last_frame_end(&bytes, bad).unwrap_or(end);
                self.outcome.recovered.cut_bytes += torn.saturating_sub(end);
                rewrite_tail(end)?;
                seal(&*file, &framing, end).map_err(|e| failed("seal", &path, &e))?
            }
        };
        self.advance_base_past(&header, len.max(end));
        let end = Lsn(header.base.0 + end);
        self.index.segment_of(header.base).end = end;
        self.outcome.end = end;
        self.outcome.next.0 = number + 1;
        Ok(())
    }

    fn check_header(&self, header: &FileHeader, number: u64, path: &Path) -> Result<()> {
        let file = path.to_owned();
        if header.format > FORMAT {
            let what = "the segment is from a newer release";
            return Err(Error::Unsupported { file, offset: 8, what });
        }
        let wrong = if header.database != self.options.database {
            Some("the segment belongs to another database")
        } else if header.file != number {
            Some("the segment's number does not match its name")
        } else {
            None
        };
        wrong.map_or(Ok(()), |what| Err(Error::Corruption { file, offset: 0, what }))
    }

    /// Reads a segment's records. Returns why they end, and the offset of the last one.
    fn records(&mut self, framing: &Framing, bytes: &[u8], path: &Path) -> Result<(Stop, u64)> {
        let (mut at, mut last_at) = (FILE_HEADER, FILE_HEADER);
        loop {
            let record = match framing.decode(bytes, at) {
                Decoded::Record(record) => record,
                Decoded::End => return Ok((Stop::At { bad: at, end: at }, last_at)),
                Decoded::Bad(bad) => return Ok((Stop::At { bad, end: at }, last_at)),
            };
            if record.kind == codec::TRAILER {
                return Ok((Stop::Trailer(record.end), record.at));
            }

            // The frame is intact, so a payload that does not decode is not a torn write.
            let refuse =
                |what| Error::Corruption { file: path.to_owned(), offset: record.at, what };
            if record.kind == codec::MOVED || record.kind > codec::TRAILER || record.kind == 0 {
                let (file, what) = (path.to_owned(), "unknown record kind");
                return Err(Error::Unsupported { file, offset: record.at, what });
            }
            let mut entries = Vec::new();
            let decoded = codec::decode(record.kind, &record.payload, &mut entries);
            let decoded = decoded.map_err(|_| refuse("truncated record"))?;

            // Replay the record into the index.
            let base = framing.base.0;
            if let Some(replayed) = decoded {
                let (from, to) = (Lsn(base + record.at), Lsn(base + record.end));
                let applied = self.index.apply(&replayed, from, to, true);
                applied.map_err(|inconsistency| refuse(inconsistency.0))?;
                if let Record::Batch { .. } = replayed {
                    (self.sink)(to, replayed)?;
                }
            }
            self.index.shrink_cache(Lsn(u64::MAX));
            (at, last_at) = (record.end, record.at);
        }
    }
}

enum Stop {
    /// The end offset of the trailer.
    Trailer(u64),
    /// The offset of the first invalid frame, and the end of the last complete record.
    At { bad: u64, end: u64 },
}

/// Ends a segment at `at`, and returns the offset after the trailer. All bytes before `at` must be durable,
/// because the trailer declares them durable.
fn seal(file: &dyn VfsFile, framing: &Framing, at: u64) -> io::Result<u64> {
    let mut bytes = Vec::new();
    framing.encode(&mut bytes, at, Lsn(framing.base.0 + at), codec::TRAILER, &[]);
    write_all_at(file, &bytes, at)?;
    let end = at + bytes.len() as u64;
    file.set_len(end)?;
    file.sync_data()?;
    Ok(end)
}

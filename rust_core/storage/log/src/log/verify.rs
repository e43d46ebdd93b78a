//! Verifies the segments of an open log, which are otherwise read only at a start.

use std::io;

use phantom_vfs::{Advice, FileClass, OpenMode, read_up_to};

use super::Log;
use crate::frame::{Decoded, Framing};
use crate::header::{FILE_HEADER, FileHeader};
use crate::segment::{MAGIC, path_of};
use crate::{Error, Result};

impl Log {
    /// The number and the used bytes of each segment.
    pub fn segment_sizes(&self) -> Vec<(u64, u64)> {
        let state = self.state.lock();
        state
            .index
            .segments
            .iter()
            .map(|(base, segment)| (segment.number, segment.end.0 - base.0))
            .collect()
    }

    /// Reads the durable records of a segment from the disk. A removed segment passes.
    pub fn verify_segment(&self, number: u64) -> Result<()> {
        let found = {
            let state = self.state.lock();
            let found = state.index.segments.iter().find(|(_, segment)| segment.number == number);
            found.map(|(base, segment)| {
                (*base, segment.end.min(state.queue.durable), segment.pin.clone())
            })
        };
        let Some((base, end, Some(_pin))) = found else { return Ok(()) };
        let durable_bytes = end.0.saturating_sub(base.0).max(FILE_HEADER);

        let path = path_of(&self.dir, number);
        let corrupt = |offset, what| Error::Corruption { file: path.clone(), offset, what };
        let failed = |error: io::Error| match error.kind() {
            io::ErrorKind::NotFound => corrupt(0, "a segment is missing"),
            _ => Error::unreadable(&path, 0, &error),
        };
        let file = self.fs.open(&path, OpenMode::Read, FileClass::Log).map_err(failed)?;
        file.advise(Advice::DontNeed, 0, durable_bytes);
        let mut bytes = vec![0; durable_bytes as usize];
        read_up_to(&*file, &mut bytes, 0).map_err(failed)?;

        if FileHeader::decode(&bytes, MAGIC).is_none() {
            return Err(corrupt(0, "invalid file header"));
        }
        let framing = Framing::new(&self.options.database, base);
        let mut at = FILE_HEADER;
        while at < durable_bytes {
            match framing.decode(&bytes, at) {
                Decoded::Record(record) => at = record.end,
                Decoded::Bad(bad) if bad < durable_bytes => {
                    return Err(corrupt(bad, "invalid frame in synced data"));
                }
                Decoded::Bad(_) | Decoded::End => break,
            }
        }
        Ok(())
    }
}

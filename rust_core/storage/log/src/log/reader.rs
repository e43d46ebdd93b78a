//! Reads old records from a segment's file. The file is open only during the read, so a long log holds no
//! more descriptors than a short one.

use std::path::PathBuf;

use phantom_base::Lsn;
use phantom_vfs::{File, FileClass, OpenMode, read_up_to};

use super::Log;
use crate::frame::{Decoded, Framing, PAGE};
use crate::segment::path_of;
use crate::{Error, Result};

/// An open segment. The caller holds its pin.
pub(super) struct SegmentReader {
    pub base: Lsn,
    database: [u8; 16],
    path: PathBuf,
    file: File,
}

impl SegmentReader {
    pub fn open(log: &Log, number: u64, base: Lsn) -> Result<Self> {
        let path = path_of(&log.dir, number);
        let file = log.fs.open(&path, OpenMode::Read, FileClass::Log);
        let file = file.map_err(|e| Error::io(format!("open {}", path.display()), &e))?;
        Ok(Self { base, database: log.options.database, path, file })
    }

    /// Reads and verifies one record. Its length is unknown, so each read doubles the bytes so far.
    pub fn record(&self, lsn: Lsn) -> Result<Vec<u8>> {
        // The file is read from the page of the first frame on, as if it began there.
        let at = lsn.0 - self.base.0;
        let page = at / PAGE * PAGE;
        let framing = Framing::new(&self.database, Lsn(self.base.0 + page));
        let mut bytes = Vec::new();
        loop {
            let old = bytes.len();
            let wanted = old.max(PAGE as usize);
            bytes.resize(old + wanted, 0);
            let count = read_up_to(&*self.file, bytes.split_at_mut(old).1, page + old as u64);
            let count = count.map_err(|e| Error::unreadable(&self.path, page, &e))?;
            bytes.truncate(old + count);

            match framing.decode(&bytes, at - page) {
                Decoded::Record(record) => return Ok(record.payload.into_owned()),
                Decoded::Bad(bad) if bad < bytes.len() as u64 || count < wanted => {
                    let file = self.path.clone();
                    return Err(Error::Corruption {
                        file,
                        offset: page + bad,
                        what: "invalid entry frame",
                    });
                }
                _ => {}
            }
        }
    }
}

//! The errors of the log.

use std::io;
use std::path::{Path, PathBuf};

use phantom_base::{SqlState, sqlstate};

/// The crate's result.
pub type Result<T> = std::result::Result<T, Error>;

/// An operating error of the log.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// Durable bytes differ from the bytes written. Nothing was skipped or truncated.
    #[error("{} is damaged at byte {offset}: {what}", file.display())]
    Corruption {
        /// The damaged file.
        file: PathBuf,
        /// The byte offset of the damage.
        offset: u64,
        /// Which check failed.
        what: &'static str,
    },
    /// A write or sync failed while this record was pending, so it may or may not survive a
    /// crash. Records that were acknowledged earlier do survive.
    #[error("outcome unknown: {cause}")]
    UnknownOutcome {
        /// The failed call.
        cause: String,
    },
    /// A write or sync failed earlier; the log rejects all records until it is reopened.
    #[error("the log takes no more writes: {cause}")]
    Poisoned {
        /// The failed call.
        cause: String,
    },
    /// A file could not be read, listed or created. No data was lost.
    #[error("{what}: {kind}")]
    Io {
        /// The call and its file.
        what: String,
        /// The operating system's error.
        kind: io::ErrorKind,
    },
    /// A record exceeds the size limit.
    #[error("a record of {bytes} bytes is over the limit of {limit}")]
    TooLarge {
        /// Its size in bytes.
        bytes: usize,
        /// The limit in bytes.
        limit: usize,
    },
    /// The file was written by a newer release, or holds a record that this one does not read.
    #[error("{} at byte {offset}: {what}", file.display())]
    Unsupported {
        /// The file.
        file: PathBuf,
        /// The byte offset in the file.
        offset: u64,
        /// A description of the unsupported content.
        what: &'static str,
    },
    /// The requested entries were released or never appended.
    #[error("stream {stream} holds entries {first} to {last}, not {asked}")]
    NotHeld {
        /// The stream.
        stream: u64,
        /// The requested index.
        asked: u64,
        /// The first entry held.
        first: u64,
        /// The last entry held.
        last: u64,
    },
}

impl Error {
    /// Wraps a failed call.
    pub fn io(what: impl Into<String>, error: &io::Error) -> Self {
        Self::Io { what: what.into(), kind: error.kind() }
    }

    /// Wraps a failed read from `offset` on. A bad sector is damage, like a failed checksum.
    pub(crate) fn unreadable(file: &Path, offset: u64, error: &io::Error) -> Self {
        if phantom_vfs::is_bad_sector(error) {
            return Self::Corruption { file: file.to_owned(), offset, what: "input/output error" };
        }
        Self::io(format!("read {}", file.display()), error)
    }

    /// The SQLSTATE that clients receive for this error.
    pub fn sqlstate(&self) -> SqlState {
        match self {
            Self::Corruption { .. } => sqlstate::DATA_CORRUPTED,
            Self::UnknownOutcome { .. } => sqlstate::STATEMENT_COMPLETION_UNKNOWN,
            Self::Io {
                kind: io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded, ..
            } => sqlstate::DISK_FULL,
            Self::Poisoned { .. } | Self::Io { .. } => sqlstate::IO_ERROR,
            Self::TooLarge { .. } => sqlstate::PROGRAM_LIMIT_EXCEEDED,
            Self::Unsupported { .. } => sqlstate::FEATURE_NOT_SUPPORTED,
            Self::NotHeld { .. } => sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_exceeded_quota_is_a_full_disk() {
        let error = Error::io("write", &io::ErrorKind::QuotaExceeded.into());
        assert_eq!(error.sqlstate(), sqlstate::DISK_FULL);
    }
}

//! The errors of the storage engine.

use std::io;
use std::path::{Path, PathBuf};

use phantom_base::{SqlState, sqlstate};

/// The crate's result.
pub type Result<T> = std::result::Result<T, Error>;

/// An operating error of the engine.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// An error of the log.
    #[error(transparent)]
    Log(#[from] phantom_log::Error),
    /// Bytes on disk differ from the bytes written. Nothing was skipped or truncated.
    #[error("{} is damaged at byte {offset}: {what}", file.display())]
    Corruption {
        /// The damaged file.
        file: PathBuf,
        /// The byte offset of the damage.
        offset: u64,
        /// Which check failed.
        what: &'static str,
    },
    /// The manifest could not be written; the engine rejects all writes until it is reopened.
    #[error("the engine takes no more writes: {cause}")]
    Poisoned {
        /// The failed call.
        cause: String,
    },
    /// A file could not be read or written. No data was lost.
    #[error("{what}: {kind}")]
    Io {
        /// The call and its file.
        what: String,
        /// The operating system's error.
        kind: io::ErrorKind,
    },
    /// Free disk space is below the reserve; deletes and compaction continue.
    #[error("{free} bytes are free on the disk, and {reserve} are kept in reserve")]
    DiskFull {
        /// The free space in bytes.
        free: u64,
        /// The reserve in bytes.
        reserve: u64,
    },
    /// Flushes and compactions are too far behind; nothing was written.
    #[error("writes wait for {frozen} memtables and {l0} sublevels of level 0")]
    Stalled {
        /// Memtables that wait for a flush.
        frozen: usize,
        /// The greatest depth of level 0 in any keyspace.
        l0: usize,
    },
    /// A key, value or batch is over its limit.
    #[error("{what} of {bytes} bytes is over the limit of {limit}")]
    TooLarge {
        /// Which of the three is too large.
        what: &'static str,
        /// Its size in bytes.
        bytes: usize,
        /// The limit in bytes.
        limit: usize,
    },
    /// An argument is invalid.
    #[error("{what}")]
    InvalidArgument {
        /// A description of the problem.
        what: String,
    },
    /// Another process, or another engine in this process, has locked the directory.
    #[error("{} is in use", dir.display())]
    InUse {
        /// The directory.
        dir: PathBuf,
    },
    /// The keyspace was not declared at open.
    #[error("keyspace {keyspace} does not exist")]
    NoSuchKeyspace {
        /// Its number.
        keyspace: u16,
    },
    /// A file was written by a newer release, or an operation is of an unknown kind.
    #[error("{what}")]
    Unsupported {
        /// A description of the unsupported content.
        what: String,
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

    /// Whether the only problem was a lack of free space: nothing changed, and a retry is safe.
    pub fn is_disk_full(&self) -> bool {
        matches!(
            self,
            Self::DiskFull { .. }
                | Self::Io { kind: io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded, .. }
        )
    }

    /// The SQLSTATE that clients receive for this error.
    pub fn sqlstate(&self) -> SqlState {
        match self {
            Self::Log(error) => error.sqlstate(),
            Self::Corruption { .. } => sqlstate::DATA_CORRUPTED,
            _ if self.is_disk_full() => sqlstate::DISK_FULL,
            Self::Poisoned { .. } | Self::Io { .. } | Self::DiskFull { .. } => sqlstate::IO_ERROR,
            Self::Stalled { .. } => sqlstate::INSUFFICIENT_RESOURCES,
            Self::TooLarge { .. } => sqlstate::PROGRAM_LIMIT_EXCEEDED,
            Self::InvalidArgument { .. } => sqlstate::INVALID_PARAMETER_VALUE,
            Self::InUse { .. } => sqlstate::OBJECT_IN_USE,
            Self::NoSuchKeyspace { .. } => sqlstate::UNDEFINED_OBJECT,
            Self::Unsupported { .. } => sqlstate::FEATURE_NOT_SUPPORTED,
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

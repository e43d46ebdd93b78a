//! Replication's errors: refusals, which change no state, and fatal errors, which end the node.

use phantom_base::release::ReleaseLevel;
use phantom_base::{GroupId, SqlState, sqlstate};

/// The module's result.
pub type Result<T> = std::result::Result<T, Error>;

/// A fatal error. After one from `poll` the process must end: acknowledged writes are durable, and
/// the outcome of others is unknown (40003).
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// An error of the engine or the log.
    #[error(transparent)]
    Engine(#[from] phantom_lsm::Error),
    /// The directory holds no formed node.
    #[error("the data directory was never formed")]
    NotFormed,
    /// The node has already accepted another formation, and can never accept a second.
    #[error("the node is part of cluster {cluster:016x} already")]
    AlreadyFormed {
        /// The cluster that it belongs to.
        cluster: u64,
    },
    /// The directory belongs to another cluster.
    #[error("the data directory belongs to cluster {found:016x}, not {expected:016x}")]
    ForeignDirectory {
        /// The value in the settings.
        expected: u64,
        /// The value in the data directory.
        found: u64,
    },
    /// An invalid formation.
    #[error("a formation {0}")]
    BadFormation(&'static str),
    /// Durable state that contradicts itself.
    #[error("the data directory is damaged: {0}")]
    Damaged(String),
    /// A snapshot cannot be read or installed. This ends its command, never the node.
    #[error("the snapshot {0}")]
    BadSnapshot(&'static str),
}

impl From<phantom_log::Error> for Error {
    fn from(error: phantom_log::Error) -> Self {
        Self::Engine(error.into())
    }
}

impl Error {
    /// The error's SQLSTATE.
    pub fn sqlstate(&self) -> SqlState {
        match self {
            Self::Engine(error) => error.sqlstate(),
            Self::NotFormed
            | Self::BadSnapshot(_)
            | Self::AlreadyFormed { .. }
            | Self::ForeignDirectory { .. } => sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE,
            Self::BadFormation(_) => sqlstate::INVALID_PARAMETER_VALUE,
            Self::Damaged(_) => sqlstate::DATA_CORRUPTED,
        }
    }
}

/// The reason why a command was refused. A refusal changes no state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refused {
    /// The Raft machine refused it.
    #[error(transparent)]
    Raft(#[from] phantom_raft::Refused),
    /// The clock has not yet passed the timestamps that the node may have issued before it
    /// started.
    #[error("the node is starting")]
    Starting,
    /// Some member has not announced the release level that a statement needs.
    #[error("some members have not announced release level {}", ReleaseLevel::of(*.missing).0)]
    FeaturesNotAnnounced {
        /// The features that are missing.
        missing: u64,
    },
    /// The group's previous replica on this node has not been purged yet.
    #[error("the previous replica of {0} is still being purged")]
    Purging(GroupId),
    /// The caller's member list is invalid.
    #[error(transparent)]
    BadMembers(phantom_raft::MalformedMembers),
    /// A chunk of a snapshot cannot be written.
    #[error("the chunk {0}")]
    BadChunk(&'static str),
    /// A snapshot would use up the disk's reserve.
    #[error("the disk has no space for a snapshot of about {bytes} bytes")]
    NoSpaceForSnapshot {
        /// Its estimated size.
        bytes: u64,
    },
    /// A damaged table holds data that a replica still needs.
    #[error("table {0} is still in use")]
    TableInUse(u64),
    /// This node is not a member of the group.
    #[error("this node is not one of its members")]
    NoMember,
}

impl Refused {
    /// The error to send to a client whose statement was refused.
    pub fn to_client_error(&self) -> phantom_base::Error {
        let Self::FeaturesNotAnnounced { .. } = self else {
            return phantom_base::Error::new(self.sqlstate(), self.to_string()).into_refusal();
        };
        let message = "the statement needs all members to run this release";
        phantom_base::Error::new(self.sqlstate(), message)
            .with_detail(format!("It writes data that older releases cannot read: {self}."))
            .with_hint("Finish the upgrade, and have all members linked once.")
            .into_refusal()
    }

    /// The SQLSTATE for reporting the refusal to a client.
    pub fn sqlstate(&self) -> SqlState {
        match self {
            Self::Raft(refused) => refused.sqlstate(),
            Self::NoSpaceForSnapshot { .. } => sqlstate::DISK_FULL,
            Self::Starting => sqlstate::CANNOT_CONNECT_NOW,
            Self::FeaturesNotAnnounced { .. }
            | Self::Purging(_)
            | Self::BadMembers(_)
            | Self::BadChunk(_)
            | Self::TableInUse(_)
            | Self::NoMember => sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE,
        }
    }
}

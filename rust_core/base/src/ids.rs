//! Identifiers of nodes, groups, terms, entries and log addresses, as distinct types.

use std::fmt;

use minicbor::{Decode, Encode};
use serde::{Deserialize, Serialize};

macro_rules! id {
    ($(#[$doc:meta])* $name:ident($raw:ty), $prefix:literal) => {
        $(#[$doc])*
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
        #[derive(Encode, Decode, Serialize, Deserialize)]
        #[cbor(transparent)]
        #[serde(transparent)]
        pub struct $name(pub $raw);

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, concat!($prefix, "{}"), self.0)
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Debug::fmt(self, f)
            }
        }
    };
}

id!(
    /// A node of the cluster; 0 means none. Never reused.
    NodeId(u32),
    "n"
);
id!(
    /// A shard's Raft group; 1 is the system group, 2 the first data group.
    GroupId(u64),
    "g"
);
id!(
    /// One replica of a group on one node. A replica that is added again gets a new id.
    ReplicaId(u32),
    "r"
);
id!(
    /// A Raft term; 0 is before the first election.
    Term(u64),
    "t"
);
id!(
    /// The index of an entry in its group's log; 0 is before the first entry.
    LogIndex(u64),
    "i"
);
id!(
    /// A log sequence number: a byte address in the node's shared log. Never reused.
    Lsn(u64),
    "@"
);

impl NodeId {
    /// Stands for no node, or an unknown one.
    pub const NONE: Self = Self(0);
}

impl GroupId {
    /// The system group, which stores the nodes and the catalog.
    pub const SYSTEM: Self = Self(1);
    /// The first data group, which stores users' rows.
    pub const ROWS: Self = Self(2);
}

impl Term {
    /// The term after this one.
    #[must_use]
    pub fn next(self) -> Self {
        Self(self.0.checked_add(1).expect("a 64-bit term does not overflow"))
    }
}

impl LogIndex {
    /// The index after this one.
    #[must_use]
    pub fn next(self) -> Self {
        Self(self.0.checked_add(1).expect("a 64-bit log index does not overflow"))
    }

    /// The index before this one; saturates at 0.
    #[must_use]
    pub fn previous(self) -> Self {
        Self(self.0.saturating_sub(1))
    }
}

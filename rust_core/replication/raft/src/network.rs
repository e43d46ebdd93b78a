//! Network profiles, from which all timer durations follow.
//!
//! A promise of support lasts at least six heartbeats and many round trips, so a late or lost
//! heartbeat costs no lease. Short timers detect failures sooner on a LAN, but would mistake
//! ordinary WAN delays for failures.
//!
//! All members need the same profile, or followers would time out on a leader with slower
//! heartbeats. So nodes exchange their profiles and each adopts the slowest: see
//! `Machine::set_network`. Promises do not depend on the profile, because each states its own end.

use phantom_base::Nanos;

const MS: Nanos = 1_000_000;

/// A network profile, ordered from fastest to slowest.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Network {
    /// One site, dedicated machines: round trips of up to 20 ms.
    #[default]
    Lan,
    /// One site, machines shared with other work.
    Shared,
    /// Several sites: round trips of up to 500 ms.
    Wan,
}

impl Network {
    /// All profiles.
    pub const ALL: [Self; 3] = [Self::Lan, Self::Shared, Self::Wan];

    /// Between two heartbeats to a peer.
    pub fn heartbeat_ns(self) -> Nanos {
        match self {
            Self::Lan => 150 * MS,
            Self::Shared => 250 * MS,
            Self::Wan => 1_000 * MS,
        }
    }

    /// The duration of requested support, which is also the shortest election timeout. The longest
    /// is twice that.
    pub fn support_ns(self) -> Nanos {
        match self {
            Self::Lan => 1_000 * MS,
            Self::Shared => 2_000 * MS,
            Self::Wan => 6_000 * MS,
        }
    }

    /// The profile's name in settings.
    pub fn name(self) -> &'static str {
        match self {
            Self::Lan => "lan",
            Self::Shared => "shared",
            Self::Wan => "wan",
        }
    }

    /// The profile with that name.
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|network| network.name() == name)
    }
}

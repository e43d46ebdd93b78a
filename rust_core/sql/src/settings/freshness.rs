//! `phantom.follower_reads`, `phantom.read_staleness` and `phantom.session_token`: the freshness
//! that a session requires of its reads.

use phantom_base::{Map, Timestamp};

pub(super) const FOLLOWER_READS: &str = "phantom.follower_reads";
pub(super) const READ_STALENESS: &str = "phantom.read_staleness";
pub(super) const SESSION_TOKEN: &str = "phantom.session_token";
/// In milliseconds.
pub(super) const READ_STALENESS_DEFAULT: &str = "5000";

/// How old what a session reads may be, if it is not written in the same transaction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Freshness {
    /// It is the newest.
    #[default]
    Newest,
    /// So many milliseconds.
    Within(u64),
    /// As old as the nearest replica is.
    Any,
}

/// How new what a session reads has to be.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Reads {
    pub freshness: Freshness,
    /// The newest commit that it wants to see, wherever it has heard of it.
    pub token: Timestamp,
}

impl Reads {
    /// By the values of settings that differ from the defaults.
    pub fn of(values: &Map<String, String>) -> Self {
        let number = |name, default: &str| {
            let value = values.get(name).map_or(default, String::as_str);
            value.parse().unwrap_or_default()
        };
        let freshness = match values.get(FOLLOWER_READS).map(String::as_str) {
            Some("bounded") => Freshness::Within(number(READ_STALENESS, READ_STALENESS_DEFAULT)),
            Some("nearest") => Freshness::Any,
            _ => Freshness::Newest,
        };
        Self { freshness, token: Timestamp(number(SESSION_TOKEN, "0")) }
    }
}

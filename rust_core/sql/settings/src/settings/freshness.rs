//! `phantom.follower_reads`, `phantom.read_staleness` and `phantom.session_token`: the freshness
//! that a session requires of its reads.

use phantom_base::{Map, Timestamp};

pub(super) const FOLLOWER_READS: &str = "phantom.follower_reads";
pub(super) const READ_STALENESS: &str = "phantom.read_staleness";
pub(super) const SESSION_TOKEN: &str = "phantom.session_token";
pub(super) const STRICT_ORDER: &str = "phantom.strict_order";
/// In milliseconds.
pub(super) const READ_STALENESS_DEFAULT: &str = "5000";

/// How stale a session's reads may be, in a transaction that does not write.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Freshness {
    /// Reads see the newest data.
    #[default]
    Newest,
    /// Reads may be this many milliseconds old.
    Within(u64),
    /// Reads may be as stale as the nearest replica.
    Any,
}

/// The freshness that a session's reads require.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Reads {
    pub freshness: Freshness,
    /// The newest commit that reads must see, wherever the session learned of it.
    pub token: Timestamp,
    /// Whether transactions keep real-time order across shards; `None` if only serializable ones do.
    pub strict_order: Option<bool>,
}

impl Reads {
    /// Derives it from the settings that differ from their defaults.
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
        let strict_order = values
            .get(STRICT_ORDER)
            .filter(|value| *value != "serializable")
            .map(|value| value == "on");
        Self { freshness, strict_order, token: Timestamp(number(SESSION_TOKEN, "0")) }
    }
}

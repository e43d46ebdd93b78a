//! Rate-limited reports of failed TLS handshakes between nodes.
//!
//! Both ends report the failure: one of them is misconfigured, and only an operator can fix that.
//! Nodes redial constantly and anyone can connect to the peer listener, so each pair of host and
//! reason is reported once per interval, up to a limit. The `bad_tls` counter counts all failures.

use phantom_base::{Map, Nanos};

use crate::traffic::Event;

/// The minimum interval between identical reports.
const REPORT_INTERVAL_NS: Nanos = 60_000_000_000;
/// The most reports in that interval.
const REPORTED_MAX: usize = 64;

/// The recently reported failures, with their times.
#[derive(Debug, Default)]
pub struct RecentFailures {
    /// The key is the host or address, whether this node dialled, and the reason.
    reported: Map<(String, bool, String), Nanos>,
}

impl RecentFailures {
    /// Returns the event for a failed handshake, unless it is rate-limited.
    pub fn report(&mut self, address: &str, dialled: bool, why: &str, now: Nanos) -> Option<Event> {
        self.reported.retain(|_, at| now < *at + REPORT_INTERVAL_NS);
        // An incoming connection has a different port each time.
        let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
        let remote = if dialled { address } else { host };
        let key = (remote.to_owned(), dialled, why.to_owned());
        if self.reported.len() >= REPORTED_MAX || self.reported.contains_key(&key) {
            return None;
        }
        self.reported.insert(key, now);
        let (with, why) = (address.to_owned(), why.to_owned());
        Some(Event::Distrusted { with, dialled, why })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const S: Nanos = 1_000_000_000;

    #[test]
    fn reports_are_limited_per_host_and_in_total() {
        let mut distrust = RecentFailures::default();
        let mut is_reported =
            |address: &str, dialled, now| distrust.report(address, dialled, "why", now).is_some();
        assert!(is_reported("10.0.0.1:5000", false, 0));
        assert!(!is_reported("10.0.0.1:5001", false, 59 * S), "the same host");
        assert!(is_reported("10.0.0.2:5000", false, 59 * S));
        assert!(is_reported("10.0.0.1:7400", true, 59 * S));
        assert!(is_reported("10.0.0.1:7401", true, 59 * S), "another node there");
        assert!(is_reported("10.0.0.1:5002", false, 60 * S));
        let flood =
            (0..200).filter(|n| is_reported(&format!("10.1.0.{n}:1"), false, 61 * S)).count();
        assert_eq!(flood, REPORTED_MAX - 4);
        assert!(is_reported("10.1.0.199:1", false, 200 * S));
    }
}

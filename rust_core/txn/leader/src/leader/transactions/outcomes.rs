//! Idempotency keys. A commit under a key also writes a row for that key, whose version is the commit time.
//!
//! Each replica deletes these rows by itself some time after they expire (`phantom_node::core`). A leader treats an
//! expired row as absent, because the next leader may or may not have deleted it.

use phantom_base::{Error, Timestamp, mutant, sqlstate};
use phantom_functions::catalog::default_format;
use phantom_types::{Datum, format};

/// How long a key prevents its transaction from running again, in milliseconds: one day.
pub const KEPT_MS: u64 = 24 * 3_600_000;
/// How long a row outlives its expiry, in milliseconds. No member's clock is that far ahead.
const GRACE_MS: u64 = 3_600_000;
/// From the Unix epoch to 2000-01-01 UTC, in milliseconds.
const EPOCH_MS: i64 = 946_684_800_000;

/// The timestamp up to which rows have expired on every leader's clock, and may be deleted.
pub fn expired_upto(now: Timestamp) -> Timestamp {
    Timestamp::from_ms(now.ms().saturating_sub(KEPT_MS + GRACE_MS))
}

/// Returns the "already committed" error if a key's row, of this version, has not expired. `MIN` means no
/// row.
pub fn already_committed(version: Timestamp, now: Timestamp) -> Option<Error> {
    let is_used = version > Timestamp::MIN && now.ms() < version.ms() + KEPT_MS;
    if !is_used || mutant!("key_used_again") {
        return None;
    }
    let micros = (version.ms().cast_signed() - EPOCH_MS) * 1_000;
    let mut at = String::new();
    format::write_text(&Datum::TimestampTz(micros), &default_format(), &mut at);
    let error = Error::new(sqlstate::ALREADY_COMMITTED, "the transaction has already committed");
    Some(
        error
            .with_detail(format!("It committed under its idempotency key at {at}."))
            .with_hint("This attempt changed nothing. Use a new key for a new transaction."),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_is_used_for_a_day_and_its_row_outlives_that() {
        let at = Timestamp::from_ms(1_766_577_600_123);
        let later = |ms| Timestamp::from_ms(at.ms() + ms);
        assert_eq!(already_committed(Timestamp::MIN, at), None);
        for now in [at, later(KEPT_MS - 1)] {
            let error = already_committed(at, now).expect("it is used");
            assert_eq!(error.sqlstate, sqlstate::ALREADY_COMMITTED);
            assert!(error.detail.ends_with("2025-12-24 12:00:00.123+00."), "{}", error.detail);
            assert!(expired_upto(now) < at);
        }
        assert_eq!(already_committed(at, later(KEPT_MS)), None);
        assert!(expired_upto(later(KEPT_MS)) < at, "leaders differ about what has just expired");
        assert!(expired_upto(later(KEPT_MS + GRACE_MS)) >= at);
    }
}

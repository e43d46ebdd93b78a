//! The envelope of requests and replies in a cluster with shards, and the messages of clock rounds.
//!
//! A frame is sent without a timestamp while its sender's disk lags. The envelope carries the
//! sender's clock in any case, so no vote, commit or snapshot lies below a timestamp that its
//! session has seen.
//!
//! ```text
//! envelope     FF | stamp u64, big endian | message
//! clock round  FE | round u64, big endian         a request, or the reply to it
//! announcement FD | CBOR                          see `core::effects::announcements`
//! ```
//!
//! No CBOR array begins with any of these bytes.

use phantom_base::Timestamp;

/// The bytes of an envelope before its message.
pub const HEAD_BYTES: usize = 9;
const ENVELOPE: u8 = 0xFF;
const CLOCK_ROUND: u8 = 0xFE;
/// The first byte of an announcement.
pub const ANNOUNCEMENT: u8 = 0xFD;

/// Appends the head of an envelope, if there is a timestamp.
pub fn begin(stamp: Option<Timestamp>, bytes: &mut Vec<u8>) {
    if let Some(stamp) = stamp {
        bytes.push(ENVELOPE);
        bytes.extend_from_slice(&stamp.0.to_be_bytes());
    }
}

/// Splits a message into its timestamp, if it has one, and its content.
pub fn open(bytes: &[u8]) -> (Option<Timestamp>, &[u8]) {
    match bytes.strip_prefix(&[ENVELOPE]).and_then(<[u8]>::split_first_chunk) {
        Some((stamp, content)) => (Some(Timestamp(u64::from_be_bytes(*stamp))), content),
        None => (None, bytes),
    }
}

/// The message of a clock round.
pub fn encode_round(round: u64) -> Vec<u8> {
    [&[CLOCK_ROUND][..], &round.to_be_bytes()].concat()
}

/// Decodes the round number, if the message belongs to a clock round.
pub fn decode_round(content: &[u8]) -> Option<u64> {
    Some(u64::from_be_bytes(content.strip_prefix(&[CLOCK_ROUND])?.try_into().ok()?))
}

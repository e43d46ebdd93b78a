//! The format of a snapshot in transit: numbered chunks, of which the first is the header.
//!
//! ```text
//! chunk    checksum u64 (XXH3 of the rest) | snapshot u64 | number u32 | is last u8 | payload
//! header   group u64 | receiver's replica u32 | sender's term u64 | term of the index u64
//!          | mark (index, hash, newest, bytes: 4 x u64) | floor u64 | estimated size u64 | member list
//! ```
//!
//! Little endian. The other payloads, joined, are packed operations; one may span several chunks.

use phantom_base::bytes::{Reader, Truncated};
use phantom_base::{GroupId, LogIndex, ReplicaId, Term, Timestamp};
use phantom_raft::{Members, Position};
use xxhash_rust::xxh3::xxh3_64;

use crate::replication::Mark;

const CHECKSUM_BYTES: usize = 8;
/// The bytes of a chunk before its payload.
const PREFIX_BYTES: usize = CHECKSUM_BYTES + 13;

/// One piece of a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Chunk<'a> {
    /// The snapshot's name, which no other snapshot of the cluster has.
    pub name: u64,
    /// Counts from 0.
    pub number: u32,
    pub is_last: bool,
    pub payload: &'a [u8],
}

impl<'a> Chunk<'a> {
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(PREFIX_BYTES + self.payload.len());
        bytes.extend_from_slice(&[0; CHECKSUM_BYTES]);
        bytes.extend_from_slice(&self.name.to_le_bytes());
        bytes.extend_from_slice(&self.number.to_le_bytes());
        bytes.push(u8::from(self.is_last));
        bytes.extend_from_slice(self.payload);
        let (checksum, rest) = bytes.split_at_mut(CHECKSUM_BYTES);
        checksum.copy_from_slice(&xxh3_64(rest).to_le_bytes());
        bytes
    }

    /// Returns `None` for a damaged chunk.
    pub fn decode(bytes: &'a [u8]) -> Option<Self> {
        let (checksum, rest) = bytes.split_first_chunk::<CHECKSUM_BYTES>()?;
        let mut r = Reader::new(rest);
        let (name, number, is_last) = (r.u64().ok()?, r.u32().ok()?, r.u8().ok()? == 1);
        let is_whole = u64::from_le_bytes(*checksum) == xxh3_64(rest);
        is_whole.then(|| Self { name, number, is_last, payload: r.rest() })
    }
}

/// The metadata of a snapshot: everything but its operations.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Header {
    pub gid: GroupId,
    /// The replica that asked for it.
    pub receiver: ReplicaId,
    /// The sender's term.
    pub term: Term,
    /// The term of the last entry that it covers.
    pub last_term: Term,
    /// The sender's mark at that entry.
    pub mark: Mark,
    /// Older versions, and the records of older intents, may be missing.
    pub floor: Timestamp,
    /// An estimate of the operations' size.
    pub total_bytes: u64,
    /// A committed list, no older than any in the entries that it covers.
    pub members: Members,
}

impl Header {
    /// The last entry that the snapshot covers.
    pub fn last(&self) -> Position {
        Position { index: self.mark.index, term: self.last_term }
    }

    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = self.gid.0.to_le_bytes().to_vec();
        bytes.extend_from_slice(&self.receiver.0.to_le_bytes());
        bytes.extend([self.term.0, self.last_term.0].iter().flat_map(|term| term.to_le_bytes()));
        bytes.extend(self.mark.encode());
        bytes.extend(
            [self.floor.0, self.total_bytes].iter().flat_map(|number| number.to_le_bytes()),
        );
        bytes.extend(self.members.encode());
        bytes
    }

    /// Returns `None` for a malformed header.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        // As in Raft's messages: a peer's index or term must be safe to increment.
        const NUMBER_MAX: u64 = 1 << 62;
        let mut r = Reader::new(bytes);
        let mut read = || -> Result<Self, Truncated> {
            Ok(Self {
                gid: GroupId(r.u64()?),
                receiver: ReplicaId(r.u32()?),
                term: Term(r.u64()?),
                last_term: Term(r.u64()?),
                mark: Mark {
                    index: LogIndex(r.u64()?),
                    hash: r.u64()?,
                    newest: Timestamp(r.u64()?),
                    bytes: r.u64()?,
                },
                floor: Timestamp(r.u64()?),
                total_bytes: r.u64()?,
                members: Members::founding(&[], &[]),
            })
        };
        let header = read().ok()?;
        let is_sane = header.term.0.max(header.mark.index.0) <= NUMBER_MAX
            && header.mark.index > LogIndex(0)
            && header.last_term <= header.term;
        is_sane.then_some(Self { members: Members::decode(r.rest()).ok()?, ..header })
    }
}

#[cfg(test)]
mod tests {
    use phantom_base::NodeId;

    use super::*;

    #[test]
    fn a_chunk_round_trips_and_any_damage_is_detected() {
        let header = Header {
            gid: GroupId(5),
            receiver: ReplicaId(1 << 16 | 4),
            term: Term(3),
            last_term: Term(2),
            mark: Mark { index: LogIndex(9), hash: 7, newest: Timestamp(6), bytes: 100 },
            floor: Timestamp(6),
            total_bytes: 4_096,
            members: Members::founding(&[NodeId(1)], &[NodeId(4)]),
        };
        let payload = header.encode();
        assert_eq!(Header::decode(&payload), Some(header));
        let chunk = Chunk { name: 77, number: 0, is_last: false, payload: &payload };
        let bytes = chunk.encode();
        assert_eq!(Chunk::decode(&bytes), Some(chunk));
        for at in 0..bytes.len() {
            let mut damaged = bytes.clone();
            damaged[at] ^= 1;
            assert_eq!((Chunk::decode(&damaged), Chunk::decode(&bytes[..at])), (None, None));
        }
    }
}

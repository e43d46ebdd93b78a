//! Digests of the rows that a local replica shows at one timestamp.
//!
//! Replicas collect old versions independently, so their files differ while these digests are equal.
//! Dropped relations are collected independently too, so each relation has a digest of its own.
//! Nodes of different releases compare them: never change the hash.
//!
//! ```text
//! result   [the first key that was not read | null, bytes, {relation's number: [rows, hash]}]
//! ```

use std::sync::Arc;

use minicbor::bytes::ByteVec;
use phantom_base::{Error, GroupId, Map, Result, Timestamp, sqlstate};
use phantom_leader::answers::encode_ok;
use phantom_lsm::KeySpan;
use phantom_mvcc::key::RelationId;
use phantom_mvcc::{Reader, RowIter};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::{NodeCore, Steps};

const STEP_ROWS: usize = 8_192;
/// A limited digest ends after this many relations, so that it fits into a control message.
const RELATIONS_MAX: usize = 1_024;

struct Digest {
    reader: Reader,
    span: KeySpan,
    rows: Option<RowIter>,
    /// The limit of `read_bytes`; 0 is none.
    bytes_max: u64,
    read_bytes: u64,
    relations: Map<u32, (u64, u64)>,
}

/// Begins a digest. The caller has fenced the span at `at`, and then passed a barrier here.
pub(super) fn start(
    core: &NodeCore,
    group: GroupId,
    at: Timestamp,
    span: KeySpan,
    bytes_max: u64,
) -> Result<Steps> {
    let horizon = core.leaders.horizon();
    let is_settled = core.replication.is_readable(group)
        && horizon.votes(group).first().is_none_or(|oldest| *oldest > at);
    let reading = is_settled.then(|| horizon.read_replica(group, at, &Arc::default())).flatten();
    let Some(reading) = reading else {
        let message = format!("the replica of group {} cannot be read at that time", group.0);
        return Err(Error::new(sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE, message));
    };
    let reader = Reader::new(Arc::clone(core.replication.engine()), reading);
    let mut digest =
        Digest { reader, span, rows: None, bytes_max, read_bytes: 0, relations: Map::new() };
    Ok(Box::new(move || digest.step()))
}

impl Digest {
    fn step(&mut self) -> Result<Option<Vec<u8>>> {
        let rows = match &mut self.rows {
            Some(rows) => rows,
            none => none.insert(self.reader.scan(&self.span.0, &self.span.1)?),
        };
        for _ in 0..STEP_ROWS {
            let is_full = self.bytes_max > 0
                && (self.read_bytes >= self.bytes_max || self.relations.len() >= RELATIONS_MAX);
            let next = rows.next()?;
            let Some(entry) = next.filter(|_| !is_full) else {
                let rest = next.map(|unread| ByteVec::from(unread.key.to_vec()));
                return Ok(Some(encode_ok((rest, self.read_bytes, &self.relations))));
            };
            self.read_bytes += (entry.key.len() + entry.row.len()) as u64;

            // Each replica expires idempotency keys by its own clock.
            let relation = RelationId::parse(entry.key).map(|(relation, _)| relation);
            if let Some(relation) = relation.filter(|_| !RelationId::is_outcome(entry.key)) {
                let (count, hash) = self.relations.entry(relation.number).or_default();
                let key_hash = xxh3_64_with_seed(entry.key, *hash ^ entry.version.0);
                *hash = xxh3_64_with_seed(entry.row, key_hash);
                *count += 1;
            }
        }
        Ok(None)
    }
}

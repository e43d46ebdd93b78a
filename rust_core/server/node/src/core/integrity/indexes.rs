//! Lists the search and vector indexes of the local replicas, and audits them.
//!
//! ```text
//! index    relation of its rows, storage id of a vector index or 0
//! list     [[index.., name of a vector index]..]
//! audit    null while it runs, then [rows, unmatched rows, wrong segments]
//! ```

use minicbor::Decoder;
use phantom_base::Result;
use phantom_index::derived::Findings;
use phantom_leader::cbor::Read;
use phantom_mvcc::key::RelationId;

use super::{NodeCore, encoded};

pub(super) fn list(core: &NodeCore) -> Vec<u8> {
    let all = core.indexes.relations().map(|it| ((it, 0), "")).chain(core.vectors.names());
    let rows = all.map(|((relation, id), name)| (u64::from_be_bytes(relation.prefix()), id, name));
    encoded(rows.collect::<Vec<_>>())
}

/// Polls an audit. An index that is gone has no findings.
pub(super) fn audit(core: &mut NodeCore, input: &mut Decoder<'_>) -> Read<Result<Vec<u8>>> {
    let relation = RelationId::of_prefix(&input.u64()?.to_be_bytes());
    let state = match input.u32()? {
        0 => core.indexes.poll_audit(relation, input.bool()?),
        storage_id => core.vectors.poll_audit((relation, storage_id), input.bool()?),
    };
    let counts = |it: Findings| [it.rows, it.unmatched_rows, it.wrong_segments];
    let findings = state.map_or_else(|| Ok(Some(Findings::default())), Option::transpose);
    Ok(findings.map(|it| encoded(it.map(counts))))
}

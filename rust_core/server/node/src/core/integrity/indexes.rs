//! Lists the search and vector indexes of the local replicas, and audits them.
//!
//! ```text
//! index    relation of its rows, storage id of a vector index or 0
//! list     [[index.., name of a vector index]..]
//! audit    null while it runs, then [rows, unmatched rows, wrong segments]
//! ```

use phantom_base::Result;
use phantom_index::derived::Findings;
use phantom_leader::answers::encode_ok;
use phantom_mvcc::key::RelationId;

use super::NodeCore;

pub(super) fn list(core: &NodeCore) -> Vec<u8> {
    let all =
        core.indexes.relations().map(|relation| ((relation, 0), "")).chain(core.vectors.names());
    let rows = all.map(|((relation, id), name)| (u64::from_be_bytes(relation.prefix()), id, name));
    encode_ok(rows.collect::<Vec<_>>())
}

/// Polls an audit. An index that is gone has no findings.
pub(super) fn audit(
    core: &mut NodeCore,
    relation: u64,
    storage_id: u32,
    is_new: bool,
) -> Result<Vec<u8>> {
    let relation = RelationId::of_prefix(&relation.to_be_bytes());
    let state = match storage_id {
        0 => core.indexes.poll_audit(relation, is_new),
        _ => core.vectors.poll_audit((relation, storage_id), is_new),
    };
    let counts =
        |findings: Findings| [findings.rows, findings.unmatched_rows, findings.wrong_segments];
    let findings = state.map_or_else(|| Ok(Some(Findings::default())), Option::transpose);
    findings.map(|findings| encode_ok(findings.map(counts)))
}

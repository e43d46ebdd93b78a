//! A write-back buffer for keyspaces whose values are soon overwritten or deleted.
//!
//! Only the last write of each key reaches the memtable, when the memtable is frozen or the keyspace is read.
//! So a flush still saves every write up to the log positions that it records, and replaying the log restores
//! the later ones.

use phantom_base::Map;

use crate::{Keyspace, Op, OpKind};

/// The last write of each key; `None` is a delete.
type LastWrites = Map<Vec<u8>, Option<Vec<u8>>>;

/// The writes that have not entered the memtable yet.
#[derive(Default)]
pub(super) struct Deferred {
    keyspaces: Map<Keyspace, LastWrites>,
    bytes: usize,
}

impl Deferred {
    /// The size of the buffered keys and values.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Buffers a write. A delete needs no tombstone unless the tree `may_have` the key.
    pub fn write(&mut self, op: &Op<'_>, may_have: impl FnOnce() -> bool) {
        let writes = self.keyspaces.entry(op.keyspace).or_default();
        let old = writes.remove_entry(op.key);
        if let Some((key, value)) = &old {
            self.bytes -= key.len() + value.as_ref().map_or(0, Vec::len);
        }
        let is_put = op.kind == OpKind::Put;
        if is_put || may_have() {
            let key = old.map_or_else(|| op.key.to_vec(), |(key, _)| key);
            let value = is_put.then(|| op.value.to_vec());
            self.bytes += key.len() + value.as_ref().map_or(0, Vec::len);
            writes.insert(key, value);
        }
    }

    /// The buffered writes.
    pub fn ops(&self) -> impl Iterator<Item = Op<'_>> {
        self.keyspaces.iter().flat_map(|(keyspace, writes)| {
            writes.iter().map(|(key, value)| Op {
                kind: if value.is_some() { OpKind::Put } else { OpKind::Delete },
                keyspace: *keyspace,
                key,
                value: value.as_deref().unwrap_or_default(),
            })
        })
    }
}

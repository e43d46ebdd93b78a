//! Manifest edits: one record of changes to the set of tables and to the engine's counters.
//!
//! ```text
//! field   tag u8, then
//!   1 next file u64 | 2 last seq u64 | 3 flushed lsn u64 | 4 position: id u64, value u64
//!   5 add table (format 1): keyspace u16, level u8, file u64, size u64
//!   6 remove table: keyspace u16, level u8, file u64
//!   7 keyspace: id u16, flags u8 (1 versioned, 2 fed by streams)
//!   8 add table: the fields of 5, length u32, its properties (`table/footer.rs`)
//!   9 a purged span of the table that was added last: start and end, each length u32, bytes
//! ```
//!
//! Little endian. A snapshot of the whole state is an edit of the empty state. A position of 0 is the
//! same as none.

use std::sync::Arc;

use phantom_base::bytes::{Reader, Truncated};
use phantom_base::{Lsn, Map};

use crate::table::Properties;
use crate::{KeySpan, Keyspace, KeyspaceOptions, Source};

/// The keyspace, level and file number of a table.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct TableLocation {
    pub keyspace: u16,
    pub level: u8,
    pub file: u64,
}

/// The description of a table, which serves in place of its file until that is read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TableRecord {
    /// The size of the file in bytes.
    pub size: u64,
    /// Its key bounds and statistics; `None` only in a manifest of format 1.
    pub properties: Option<Arc<Properties>>,
    /// See `AsideTable::purged`; empty for a table in a level.
    pub purged: Vec<KeySpan>,
}

/// A change to the manifest's state. Fields that are `None` stay unchanged.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Edit {
    pub next_file: Option<u64>,
    pub last_seq: Option<u64>,
    pub flushed_lsn: Option<Lsn>,
    pub positions: Vec<(u64, u64)>,
    pub added: Vec<(TableLocation, TableRecord)>,
    pub removed: Vec<TableLocation>,
    pub keyspaces: Vec<KeyspaceOptions>,
}

/// The state that edits build.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ManifestState {
    pub next_file: u64,
    pub last_seq: u64,
    pub flushed_lsn: Lsn,
    pub positions: Map<u64, u64>,
    pub tables: Map<TableLocation, TableRecord>,
    pub keyspaces: Map<u16, KeyspaceOptions>,
}

impl Edit {
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        let numbers = [(1, self.next_file), (2, self.last_seq), (3, self.flushed_lsn.map(|l| l.0))];
        for (tag, number) in numbers {
            if let Some(number) = number {
                out.push(tag);
                out.extend_from_slice(&number.to_le_bytes());
            }
        }
        for (id, value) in &self.positions {
            out.push(4);
            out.extend_from_slice(&id.to_le_bytes());
            out.extend_from_slice(&value.to_le_bytes());
        }
        for (table, record) in &self.added {
            out.push(8);
            table.encode(&mut out);
            out.extend_from_slice(&record.size.to_le_bytes());
            let properties = record.properties.as_ref().expect("an open reads missing properties");
            let properties = properties.encode();
            out.extend_from_slice(&(properties.len() as u32).to_le_bytes());
            out.extend_from_slice(&properties);
            for (start, end) in &record.purged {
                out.push(9);
                for key in [start, end] {
                    out.extend_from_slice(&(key.len() as u32).to_le_bytes());
                    out.extend_from_slice(key);
                }
            }
        }
        for table in &self.removed {
            out.push(6);
            table.encode(&mut out);
        }
        for keyspace in &self.keyspaces {
            out.push(7);
            out.extend_from_slice(&keyspace.id.0.to_le_bytes());
            let stream = keyspace.source == Source::Stream;
            out.push(u8::from(keyspace.versioned) | u8::from(stream) << 1);
        }
        out
    }

    /// Reads an edit; `Ok(None)` if it has a field of a newer release.
    pub fn decode(bytes: &[u8]) -> Result<Option<Self>, Truncated> {
        let mut edit = Self::default();
        let mut reader = Reader::new(bytes);
        while !reader.is_empty() {
            match reader.u8()? {
                1 => edit.next_file = Some(reader.u64()?),
                2 => edit.last_seq = Some(reader.u64()?),
                3 => edit.flushed_lsn = Some(Lsn(reader.u64()?)),
                4 => edit.positions.push((reader.u64()?, reader.u64()?)),
                tag @ (5 | 8) => {
                    let table = TableLocation::decode(&mut reader)?;
                    let mut record =
                        TableRecord { size: reader.u64()?, properties: None, purged: Vec::new() };
                    if tag == 8 {
                        let len = reader.u32()? as usize;
                        record.properties = Some(Arc::new(Properties::decode(reader.take(len)?)?));
                    }
                    edit.added.push((table, record));
                }
                6 => edit.removed.push(TableLocation::decode(&mut reader)?),
                7 => {
                    let (id, flags) = (Keyspace(reader.u16()?), reader.u8()?);
                    let source = if flags & 2 == 0 { Source::Batch } else { Source::Stream };
                    let versioned = flags & 1 == 1;
                    edit.keyspaces.push(KeyspaceOptions { id, source, versioned });
                }
                9 => {
                    let mut key = || {
                        let len = reader.u32()?;
                        reader.take(len as usize).map(<[u8]>::to_vec)
                    };
                    let Some((_, record)) = edit.added.last_mut() else { return Ok(None) };
                    record.purged.push((key()?, key()?));
                }
                _ => return Ok(None),
            }
        }
        Ok(Some(edit))
    }
}

impl TableLocation {
    fn encode(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.keyspace.to_le_bytes());
        out.push(self.level);
        out.extend_from_slice(&self.file.to_le_bytes());
    }

    fn decode(reader: &mut Reader<'_>) -> Result<Self, Truncated> {
        Ok(Self { keyspace: reader.u16()?, level: reader.u8()?, file: reader.u64()? })
    }
}

impl ManifestState {
    /// Applies an edit; fails if it removes a missing table or adds a table twice.
    pub fn apply(&mut self, edit: &Edit) -> Result<(), &'static str> {
        self.next_file = edit.next_file.unwrap_or(self.next_file);
        self.last_seq = edit.last_seq.unwrap_or(self.last_seq);
        self.flushed_lsn = edit.flushed_lsn.unwrap_or(self.flushed_lsn);
        for (id, value) in &edit.positions {
            self.positions.insert(*id, *value);
        }
        self.positions.retain(|_, value| *value != 0);
        for table in &edit.removed {
            self.tables.remove(table).ok_or("an edit removes an unknown table")?;
        }
        for (table, record) in &edit.added {
            if self.tables.insert(*table, record.clone()).is_some() {
                return Err("an edit adds a table twice");
            }
        }
        for keyspace in &edit.keyspaces {
            self.keyspaces.insert(keyspace.id.0, *keyspace);
        }
        Ok(())
    }

    /// The edit that builds this state from an empty one.
    pub fn snapshot(&self) -> Edit {
        Edit {
            next_file: Some(self.next_file),
            last_seq: Some(self.last_seq),
            flushed_lsn: Some(self.flushed_lsn),
            positions: self.positions.iter().map(|(id, value)| (*id, *value)).collect(),
            added: self.tables.iter().map(|(table, record)| (*table, record.clone())).collect(),
            removed: Vec::new(),
            keyspaces: self.keyspaces.values().copied().collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_snapshot_edit_rebuilds_the_state() {
        let placed = |file| TableLocation { keyspace: 1, level: 2, file };
        let keyspace = KeyspaceOptions { id: Keyspace(1), source: Source::Stream, versioned: true };
        let properties = Arc::new(Properties { largest: b"z".to_vec(), ..Properties::default() });
        let record = |size| TableRecord {
            size,
            properties: Some(properties.clone()),
            purged: vec![(b"a".to_vec(), b"bc".to_vec())],
        };
        let first = Edit {
            next_file: Some(9),
            last_seq: Some(8),
            flushed_lsn: Some(Lsn(7)),
            positions: vec![(1, 5), (2, 6)],
            added: vec![(placed(3), record(100)), (placed(4), record(200))],
            removed: Vec::new(),
            keyspaces: vec![keyspace],
        };
        let second = Edit {
            positions: vec![(2, 0)],
            added: vec![(placed(5), record(1))],
            removed: vec![placed(3)],
            ..Edit::default()
        };
        let mut state = ManifestState::default();
        for edit in [&first, &second] {
            assert_eq!(Edit::decode(&edit.encode()).unwrap().as_ref(), Some(edit));
            state.apply(edit).unwrap();
        }
        assert_eq!(state.positions, Map::from([(1, 5)]));
        let mut again = ManifestState::default();
        again.apply(&state.snapshot()).unwrap();
        assert_eq!(again, state);
        assert!(state.apply(&Edit { removed: vec![placed(3)], ..Edit::default() }).is_err());
        assert_eq!(Edit::decode(&[99]), Ok(None));
    }
}

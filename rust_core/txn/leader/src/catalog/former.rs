//! Table descriptors that the first release stored in the system group.
//!
//! Such a descriptor is valid while its table's schema key, a row of another group, has the same version.
//! After a restart the two groups replay their logs in any order, so a change of either row can show or hide
//! the table.

use phantom_base::{Map, Result};
use phantom_catalog::Object;

use super::OwnObjects;

/// The descriptors in `RelationId::FORMER_TABLES`, valid or not.
#[derive(Default)]
pub(super) struct FormerTables {
    stored: Map<u32, Object>,
    /// The versions of the descriptors that the catalog shows, by OID.
    shown: Map<u32, u32>,
}

impl FormerTables {
    /// Records a written or deleted descriptor.
    ///
    /// # Errors
    /// `XX001` for a row that does not decode.
    pub fn set(&mut self, oid: u32, row: Option<&[u8]>) -> Result<()> {
        // A nameless descriptor is the tombstone of a CREATE TABLE that never finished.
        let is_named = |object: &Object| object.table().is_some_and(|table| !table.name.is_empty());
        match row.map(Object::decode).transpose()?.filter(is_named) {
            Some(object) => self.stored.insert(oid, object),
            None => self.stored.remove(&oid),
        };
        Ok(())
    }

    /// The catalog changes that follow once the descriptors or schema keys of `oids` have changed. Apply them
    /// before the same batch's changes of current descriptors, which take precedence.
    pub fn changes(&mut self, oids: &[u32], schema: &Map<u32, u32>) -> OwnObjects {
        let mut changes = OwnObjects::new();
        for oid in oids {
            let valid =
                self.stored.get(oid).filter(|object| schema.get(oid) == Some(&object.version()));
            let version = valid.map(Object::version);
            let before = match version {
                Some(version) => self.shown.insert(*oid, version),
                None => self.shown.remove(oid),
            };
            if before != version {
                changes.push((*oid, valid.cloned()));
            }
        }
        changes
    }
}

#[cfg(test)]
mod tests {
    use phantom_catalog::Table;

    use super::*;

    #[test]
    fn a_table_is_shown_while_both_rows_agree_whichever_comes_first() {
        let table = crate::scripts::harness::table();
        let (oid, row) = (table.oid, table.encode());
        let key = |version| Map::from([(oid, version)]);
        let shown = vec![(oid, Some(Object::from(table.clone())))];

        let mut former = FormerTables::default();
        assert_eq!(former.changes(&[oid], &key(table.version)), []);
        former.set(oid, Some(&row)).unwrap();
        assert_eq!(former.changes(&[oid], &key(table.version)), shown);
        assert_eq!(former.changes(&[oid], &key(table.version + 1)), [(oid, None)], "altered");
        former.set(oid, None).unwrap();
        assert_eq!(former.changes(&[oid], &key(table.version + 1)), [], "its successor stays");

        former.set(oid, Some(&row)).unwrap();
        assert_eq!(former.changes(&[oid], &Map::new()), []);
        assert_eq!(former.changes(&[oid], &key(table.version)), shown);
        let tombstone = Table { name: String::new(), ..table.clone() };
        former.set(oid, Some(&tombstone.encode())).unwrap();
        assert_eq!(former.changes(&[oid], &key(table.version)), [(oid, None)]);
    }
}

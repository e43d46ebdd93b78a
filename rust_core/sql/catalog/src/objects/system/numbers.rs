//! OIDs for objects without their own descriptor.
//!
//! A table takes two numbers: its OID, and its storage id, which TRUNCATE changes. Clients also
//! expect stable OIDs for its primary key's index and constraint. These are the table's OID with a
//! high bit set. Numbers are assigned in order, so a collision would take half a billion tables.

/// The bit of an index.
const INDEX: u32 = 1 << 30;
/// The bit of a constraint.
const CONSTRAINT: u32 = 1 << 29;

/// The bits of a column's number in the OID of its default.
const COLUMN_BITS: u32 = 11;

/// The OID of `pg_class`.
pub const CLASSES: u32 = 1259;
/// `pg_type`
pub const TYPES: u32 = 1247;
/// `pg_proc`
pub const ROUTINES: u32 = 1255;
/// `pg_trigger`
pub const TRIGGERS: u32 = 2620;
/// `pg_policy`
pub const POLICIES: u32 = 3256;
/// `pg_authid`
pub const AUTHIDS: u32 = 1260;
/// `pg_namespace`
pub const SCHEMAS: u32 = 2615;
/// `pg_rewrite`
pub const RULES: u32 = 2618;
/// `pg_attrdef`
pub const DEFAULTS: u32 = 2604;
/// `pg_constraint`
pub const CONSTRAINTS: u32 = 2606;
/// The access method of tables.
pub const HEAP: u32 = 2;
/// The access method of indexes.
pub const BTREE: u32 = 403;
/// The access method of vector indexes.
pub const HNSW: u32 = 9460;
/// The access method of vector indexes that were created `USING ivfflat`.
pub const IVFFLAT: u32 = 9459;

/// The index of a table's primary key.
pub fn index_of(table: u32) -> u32 {
    assert!(table < CONSTRAINT, "table OID {table} is in the range of indexes and constraints");
    table | INDEX
}

/// The constraint that is a table's primary key.
pub fn constraint_of(table: u32) -> u32 {
    assert!(table < CONSTRAINT, "table OID {table} is in the range of indexes and constraints");
    table | CONSTRAINT
}

/// The OID of a column's default. It has the column's number in its low bits.
pub fn default_of(table: u32, attnum: u16) -> u32 {
    (table << COLUMN_BITS | u32::from(attnum)) | INDEX | CONSTRAINT
}

/// If `oid` is that of a default, the `default_of` column 0 of its table.
pub fn first_default(oid: u32) -> u32 {
    oid >> COLUMN_BITS << COLUMN_BITS
}

/// The table whose primary key an index is, if it is one.
pub fn table_of_index(oid: u32) -> Option<u32> {
    (oid & (INDEX | CONSTRAINT) == INDEX).then_some(oid & !INDEX)
}

/// The table whose primary key a constraint is, if it is one.
pub fn table_of_constraint(oid: u32) -> Option<u32> {
    (oid & (INDEX | CONSTRAINT) == CONSTRAINT).then_some(oid & !CONSTRAINT)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_has_numbers_that_tell_its_table() {
        let table = phantom_types::FIRST_USER_OID;
        let (index, constraint) = (index_of(table), constraint_of(table));
        assert_eq!([table_of_index(index), table_of_constraint(constraint)], [Some(table); 2]);
        for other in [table, constraint] {
            assert_eq!(table_of_index(other), None);
        }
        for other in [table, index] {
            assert_eq!(table_of_constraint(other), None);
        }
    }
}

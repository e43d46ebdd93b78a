//! The OIDs of the array types of tables' rows. No value has such a type: only clients and the catalogs see it.

use super::{COMPOSITE_BITS, DOMAIN_BIT};

/// Marks the OID of such an array type. No other type has this bit without `DOMAIN_BIT`.
const BIT: u32 = COMPOSITE_BITS & !DOMAIN_BIT;

/// The array type of a table's or view's rows.
pub fn of(table: u32) -> u32 {
    table | BIT
}

/// The inverse of `of`.
pub fn element(oid: u32) -> Option<u32> {
    (oid & COMPOSITE_BITS == BIT).then_some(oid & !BIT)
}

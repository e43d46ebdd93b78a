//! The stored bytes of the structs that derive their codecs.

use std::fmt::Debug;

use minicbor::{Decode, Decoder, Encode};

use super::{Comment, Formula, Grant, Hint, Membership, ViewTable, ViewType};

/// Checks both directions, that an extra field is skipped, and that a missing one is refused.
fn assert_stored_as<T>(value: &T, golden: &[u8])
where
    T: Encode<()> + for<'b> Decode<'b, ()> + PartialEq + Debug,
{
    assert_eq!(minicbor::to_vec(value).unwrap(), golden);
    assert_eq!(&minicbor::decode::<T>(golden).unwrap(), value);

    // The first byte holds the number of fields.
    let mut longer = golden.to_vec();
    longer[0] += 1;
    longer.push(0);
    let mut input = Decoder::new(&longer);
    assert_eq!(&input.decode::<T>().unwrap(), value);
    assert_eq!(input.position(), longer.len());

    let mut shorter = golden.to_vec();
    shorter[0] -= 1;
    assert!(minicbor::decode::<T>(&shorter).is_err());
}

#[test]
fn a_formula_keeps_its_bytes() {
    assert_stored_as(&Formula { text: "($1)".into(), shown: "$1".into() }, b"\x82\x64($1)\x62$1");
}

#[test]
fn a_comment_keeps_its_bytes() {
    let comment = Comment { class: 1259, oid: 7, column: 2, text: "x".into() };
    assert_stored_as(&comment, b"\x84\x19\x04\xeb\x07\x02\x61x");
}

#[test]
fn a_grant_keeps_its_bytes() {
    let grant = Grant { grantee: 1, grantor: 10, rights: 127, options: 0 };
    assert_stored_as(&grant, b"\x84\x01\x0a\x18\x7f\x00");
}

#[test]
fn a_membership_keeps_its_bytes() {
    assert_stored_as(&Membership { role: 7, is_admin: true, grantor: 10 }, b"\x83\x07\xf5\x0a");
}

#[test]
fn a_table_of_a_view_keeps_its_bytes() {
    let columns = vec![(1, "x".into())];
    let table = ViewTable { schema: "s".into(), name: "t".into(), oid: 7, columns, used: vec![] };
    assert_stored_as(&table, b"\x85\x61s\x61t\x07\x81\x82\x01\x61x\x80");
}

#[test]
fn a_type_of_a_view_keeps_its_bytes() {
    let labels = vec![(1, "x".into())];
    let ty = ViewType { schema: "s".into(), name: "t".into(), oid: 7, labels };
    assert_stored_as(&ty, b"\x84\x61s\x61t\x07\x81\x82\x01\x61x");
}

#[test]
fn a_hint_keeps_its_bytes() {
    let hint = Hint { of: 1, column: 2, name: "n".into(), value: "v".into() };
    assert_eq!(minicbor::to_vec(hint).unwrap(), b"\x84\x01\x02\x61n\x61v");
}

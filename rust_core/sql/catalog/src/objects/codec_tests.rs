//! The stored bytes of the structs that derive their codecs.

use std::fmt::Debug;

use minicbor::{Decode, Decoder, Encode};
use phantom_types::TypeId;

use super::{
    Access, BoundValue, Collation, Column, Comment, Declared, DefaultAccess, Firing, Formula,
    Grant, Hint, KeyExpression, Membership, Mode, Parameter, Partition, PartitionBound,
    Partitioning, Policy, PolicyCondition, RoutineHints, RowSecurity, Strategy, Table, Trigger,
    View, ViewTable, ViewType,
};

/// Checks both directions, and that an extra field is skipped.
fn assert_bytes<T>(value: &T, golden: &[u8])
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
}

/// Also checks that the last field is required.
fn assert_stored_as<T>(value: &T, golden: &[u8])
where
    T: Encode<()> + for<'b> Decode<'b, ()> + PartialEq + Debug,
{
    assert_bytes(value, golden);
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
    let plain = Membership { role: 7, is_admin: true, grantor: 10, ..Membership::default() };
    let golden = b"\x83\x07\xf5\x0a";
    assert_eq!(minicbor::to_vec(plain).unwrap(), golden);
    assert_eq!(minicbor::decode::<Membership>(golden).unwrap(), plain);
    assert!(minicbor::decode::<Membership>(b"\x82\x07\xf5").is_err());

    let with_options = Membership { inherits: Some(true), may_set: Some(false), ..plain };
    assert_bytes(&with_options, b"\x85\x07\xf5\x0a\xf5\xf4");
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
    assert_stored_as(&hint, b"\x84\x01\x02\x61n\x61v");
}

#[test]
fn a_view_has_its_types_only_if_there_are_any() {
    let mut view = View { text: "q".into(), tables: vec![], types: vec![] };
    assert_eq!(minicbor::to_vec(&view).unwrap(), b"\x82\x61q\x80");
    assert_eq!(minicbor::decode::<View>(b"\x82\x61q\x80").unwrap(), view);
    view.types.push(ViewType { schema: "s".into(), name: "t".into(), oid: 7, labels: vec![] });
    assert_bytes(&view, b"\x83\x61q\x80\x81\x84\x61s\x61t\x07\x80");
}

#[test]
fn default_privileges_keep_their_bytes() {
    let mut default_access =
        DefaultAccess { oid: 7, schema: 0, kind: "r".into(), access: Access::of(10) };
    assert_stored_as(&default_access, b"\x84\x07\x00\x61r\x82\x0a\xf6");
    default_access.access.grants =
        Some(vec![Grant { grantee: 1, grantor: 10, rights: 2, options: 0 }]);
    assert_stored_as(&default_access, b"\x84\x07\x00\x61r\x82\x0a\x81\x84\x01\x0a\x02\x00");
}

#[test]
fn row_security_keeps_its_bytes() {
    let query = View { text: "q".into(), tables: vec![], types: vec![] };
    let policy = Policy {
        oid: 7,
        name: "p".into(),
        command: "*".into(),
        is_permissive: true,
        roles: vec![0],
        using: Some(PolicyCondition { query, shown: None }),
        check: None,
    };
    assert_stored_as(
        &RowSecurity { is_enabled: true, is_forced: false, policies: vec![policy] },
        b"\x83\xf5\xf4\x81\x87\x07\x61p\x61*\xf5\x81\x00\x82\x82\x61q\x80\xf6\xf6",
    );
}

#[test]
fn a_partition_key_keeps_its_bytes() {
    let key = KeyExpression {
        name: "k".into(),
        ty: TypeId::INT4,
        collation: Collation::C,
        formula: Formula { text: "$1".into(), shown: "$1".into() },
        is_call: false,
    };
    assert_stored_as(
        &Partitioning { strategy: Strategy::List, keys: vec![key], partitions: vec![7] },
        b"\x83\x64list\x81\x85\x61k\x17\x61C\x82\x62$1\x62$1\xf4\x81\x07",
    );
    assert!(minicbor::decode::<Option<Partitioning>>(b"\x83\x64ring\x80\x80").is_err());
}

#[test]
fn partition_bounds_keep_their_bytes() {
    let values = vec![BoundValue::Null, BoundValue::Binary(vec![1])];
    let range = PartitionBound::Range(vec![BoundValue::Min], vec![BoundValue::Max]);
    let cases: [(PartitionBound, &[u8]); 4] = [
        (PartitionBound::Default, b"\x82\x07\x67default"),
        (PartitionBound::Hash(4, 1), b"\x84\x07\x64hash\x04\x01"),
        (PartitionBound::List(values), b"\x83\x07\x64list\x82\xf6\x41\x01"),
        (range, b"\x84\x07\x65range\x81\xf4\x81\xf5"),
    ];
    for (bound, golden) in cases {
        assert_bytes(&Partition { parent: 7, bound }, golden);
    }
}

#[test]
fn the_parts_of_a_routine_keep_their_bytes() {
    let declared = Declared::Scalar(TypeId::INT4);
    let parameter = Parameter { name: None, mode: Mode::InOut, declared, default: None };
    assert_bytes(&parameter, b"\x84\xf6\x61b\x82\x17\xf4\xf6");
    assert_bytes(&RoutineHints::default(), b"\x84\xf4\xf6\xf6\xf6");
}

#[test]
fn a_trigger_keeps_its_bytes() {
    let trigger = Trigger {
        oid: 7,
        name: "t".into(),
        function: 8,
        columns: vec![0],
        arguments: vec!["x".into()],
        new_table: Some("n".into()),
        firing: Firing::Replica,
        ..Trigger::of_type_bits(17)
    };
    let bytes = minicbor::to_vec(&trigger).unwrap();
    assert_eq!(bytes, b"\x8a\x07\x61t\x08\x11\x81\x01\x81\x61x\xf6\x61n\x61R\xf6");
    assert_eq!(minicbor::decode::<Trigger>(&bytes).unwrap(), trigger);

    // Its table must have the column.
    let mut table = Table { triggers: vec![trigger], ..Table::default() };
    assert!(Table::decode(&table.encode()).is_err());
    table.columns.push(Column::new("c", TypeId::INT4));
    assert_eq!(Table::decode(&table.encode()), Ok(table));
}

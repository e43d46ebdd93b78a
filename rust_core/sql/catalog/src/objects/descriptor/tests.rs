//! The stored form of descriptors.

use super::*;
use crate::objects::{
    Collation, Formula, Grant, IndexKey, KeyExpression, Referential, ViewTable, ViewType,
};

pub(crate) fn flights() -> Table {
    let column = |name: &str, ty, not_null| Column { not_null, ..Column::new(name, ty) };
    Table {
        oid: 16_385,
        version: 1,
        storage_id: 16_386,
        colocation: 1,
        schema: "public".into(),
        name: "flights".into(),
        columns: vec![
            column("carrier", TypeId::TEXT, true),
            column("flight", TypeId::INT4, true),
            column("delay", TypeId::FLOAT8, false),
        ],
        primary_key: vec![1, 2],
        primary_key_name: "flights_pkey".into(),
        ..Table::default()
    }
}

#[test]
fn a_descriptor_round_trips() {
    let table = flights();
    assert_eq!(Table::decode(&table.encode()), Ok(table));
}

#[test]
fn a_collation_of_its_own_is_kept() {
    let mut table = flights();
    table.columns[0].collation = Collation::Posix;
    assert_eq!(Table::decode(&table.encode()), Ok(table));
}

#[test]
fn defaults_and_sequences_come_back() {
    let mut table = flights();
    table.columns[1].default = Some(ColumnDefault::Expression("1 + 2".into()));
    for how in [Identity::Serial, Identity::ByDefault, Identity::Always] {
        table.columns[2].default = Some(ColumnDefault::Sequence(7, how));
        table.columns[2].missing = (how == Identity::Always).then(|| vec![0; 8]);
        table.columns[2].is_dropped = how != Identity::Serial;
        assert_eq!(Table::decode(&table.encode()), Ok(table.clone()));
    }
    let (ty, owner) = (TypeId::INT4, Some((table.oid, 3)));
    let (start, increment, min, max) = (5, -5, -50, 50);
    let restart = Some(7);
    let of = Sequence { ty, start, restart, increment, min, max, cycles: true, cache: 1, owner };
    let table = Table { columns: vec![], primary_key: vec![], sequence: Some(of), ..table };
    assert_eq!(Table::decode(&table.encode()), Ok(table));
}

fn with_rules() -> Table {
    let key = |column, descending| IndexKey {
        descending,
        nulls_first: descending,
        ..IndexKey::of(column)
    };
    let index = Index {
        oid: 16_400,
        storage_id: 16_401,
        name: "flights_delay".into(),
        keys: vec![key(3, true), key(1, false)],
        is_unique: true,
        ..Index::default()
    };
    let (condition, shown) = ("($3 > 0)".into(), "$3 > 0".into());
    let check = Check {
        comment: None,
        is_no_inherit: false,
        oid: 16_402,
        name: "late".into(),
        condition,
        shown,
        is_not_valid: false,
    };
    let foreign_key = ForeignKey {
        oid: 16_403,
        name: "flights_carrier_fkey".into(),
        columns: vec![1],
        parent: 16_385,
        parent_columns: vec![1],
        on_delete: Referential::Cascade,
        on_update: Referential::NoAction,
        ..ForeignKey::default()
    };
    Table {
        indexes: vec![index],
        checks: vec![check],
        foreign_keys: vec![foreign_key],
        referenced_by: vec![16_385],
        ..flights()
    }
}

/// With an index over `lower(carrier)` of the flights that were late.
fn with_formulas() -> Table {
    let mut table = with_rules();
    let formula = |text: &str, shown: &str| Formula { text: text.into(), shown: shown.into() };
    let index = table.indexes.first_mut().expect("it has one");
    index.keys.push(IndexKey::of(0));
    index.expressions.push(KeyExpression {
        name: "lower".into(),
        ty: TypeId::TEXT,
        collation: Collation::Default,
        formula: formula("lower($1)", "lower($1)"),
        is_call: true,
    });
    index.condition = Some(formula("($3 > 0)", "$3 > 0"));
    table
}

#[test]
fn the_bytes_are_those_of_the_python_half() {
    for (table, golden) in [
        (flights(), include_str!("../../../../../../tests/unit/catalog/flights.hex")),
        (with_rules(), include_str!("../../../../../../tests/unit/catalog/flights_with_rules.hex")),
        (
            with_formulas(),
            include_str!("../../../../../../tests/unit/catalog/flights_with_formulas.hex"),
        ),
    ] {
        let bytes = table.encode();
        let hex = bytes.iter().fold(String::new(), |hex, byte| hex + &format!("{byte:02x}"));
        assert_eq!(hex, golden.trim());
        assert_eq!(Table::decode(&bytes), Ok(table));
    }
}

/// A descriptor in an earlier format, which ends after fewer fields.
fn in_format(table: &Table, format: u32, fields: u64) -> Vec<u8> {
    let bytes = table.encode();
    let mut input = Decoder::new(&bytes);
    cbor::array_length(&mut input).unwrap();
    input.skip().unwrap();
    let start = input.position();
    crate::objects::codec::skip(&mut input, fields - 1).unwrap();

    let mut head = Vec::new();
    Encoder::new(&mut head).array(fields).unwrap().u32(format).unwrap();
    [&head[..], &bytes[start..input.position()]].concat()
}

#[test]
fn every_format_is_read() {
    let field_counts: [u64; FORMAT as usize] =
        [11, 16, 16, 20, 21, 22, 22, 24, 24, 25, 27, 28, 29, 30];
    let reference = Table { distribution: Distribution::Reference, ..with_formulas() };
    for (format, fields) in (1..).zip(field_counts) {
        let table = match format {
            1 => flights(),
            2 => with_rules(),
            3 => with_formulas(),
            4 | 5 => reference.clone(),
            _ => Table { search_mapping: Some("{}".into()), ..reference.clone() },
        };
        assert_eq!(Table::decode(&in_format(&table, format, fields)), Ok(table), "format {format}");
    }
}

#[test]
fn comments_and_rights_come_back_with_rules_and_without() {
    let comment = Comment { class: 1259, oid: 16_385, column: 2, text: "late".into() };
    let grant = Grant { grantee: 0, grantor: 10, rights: 3, options: 2 };
    let grants = [None, Some(vec![]), Some(vec![grant, grant])];
    for table in [flights(), with_rules()] {
        let table = Table { comments: vec![comment.clone()], ..table };
        assert_eq!(Table::decode(&table.encode()), Ok(table.clone()));
        for grants in grants.clone() {
            let access = Access { owner: 20_000, grants, columns: None };
            let silent = Table { access: access.clone(), comments: Vec::new(), ..table.clone() };
            for table in [silent, Table { access, ..table.clone() }] {
                assert_eq!(Table::decode(&table.encode()), Ok(table));
            }
        }
    }
}

#[test]
fn a_view_keeps_its_tables_and_types() {
    let columns = vec![(1, "carrier".to_owned()), (3, "delay".to_owned())];
    let (schema, name) = (String::new(), "flights".to_owned());
    let seen = ViewTable { schema, name, oid: 16_385, columns, used: vec![3] };
    let text = "SELECT delay FROM flights".to_owned();
    let table = Table {
        oid: 16_500,
        columns: vec![Column::new("delay", TypeId::FLOAT8)],
        primary_key: vec![],
        view: Some(View { text, tables: vec![seen], types: vec![] }),
        ..flights()
    };
    let mut typed = table.clone();
    let (schema, name) = ("public".to_owned(), "mood".to_owned());
    let labels = vec![(7, "sad".to_owned()), (9, "happy".to_owned())];
    typed.view.as_mut().unwrap().types.push(ViewType { schema, name, oid: 20_002, labels });
    for table in [table, typed] {
        let bytes = table.encode();
        assert!((0..bytes.len()).all(|end| Table::decode(&bytes[..end]).is_err()));
        assert_eq!(Table::decode(&bytes), Ok(table));
    }
}

#[test]
fn a_rule_over_no_column_is_refused() {
    let mut table = with_rules();
    table.indexes[0].keys[0].column = 4;
    assert!(Table::decode(&table.encode()).is_err());
    // A key whose expression is missing, and a predicate over a column that does not exist.
    table.indexes[0].keys[0].column = 0;
    assert!(Table::decode(&table.encode()).is_err());
    let mut table = with_formulas();
    table.indexes[0].condition.as_mut().unwrap().text = "($4 > 0)".into();
    assert!(Table::decode(&table.encode()).is_err());
    for bytes in [with_rules().encode(), with_formulas().encode()] {
        assert!((0..bytes.len()).all(|end| Table::decode(&bytes[..end]).is_err()));
    }
}

#[test]
fn fields_of_a_newer_release_are_passed_over() {
    let mut bytes = flights().encode();
    assert_eq!(bytes[..2], [0x98, 30], "an array of 30");
    bytes[1] += 1;
    bytes.push(0xf6);
    assert_eq!(Table::decode(&bytes), Ok(flights()));
}

#[test]
fn bytes_that_are_cut_or_newer_are_refused_by_name() {
    let bytes = flights().encode();
    for end in 0..bytes.len() {
        let error = Table::decode(&bytes[..end]).expect_err("cut");
        assert_eq!(error.sqlstate, sqlstate::DATA_CORRUPTED);
    }
    let mut newer = bytes;
    newer[2] = 20;
    let error = Table::decode(&newer).expect_err("newer");
    assert_eq!(error.sqlstate, sqlstate::FEATURE_NOT_SUPPORTED);
}

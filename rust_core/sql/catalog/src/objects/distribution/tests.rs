//! Routing of rows, entries and spans, and the stored form.

use phantom_types::Numeric;

use super::*;
use crate::objects::IndexKey;
use crate::objects::descriptor::tests::flights;

/// Flights by their number, the second column of the key.
fn by_flight() -> Table {
    Table { distribution: Distribution::Hash(Sharding::new(2, 10, 32)), ..flights() }
}

fn index(columns: &[u16], is_unique: bool) -> Index {
    let key = |column: &u16| IndexKey::of(*column);
    Index { keys: columns.iter().map(key).collect(), is_unique, ..Index::default() }
}

fn encoded<'a>(values: impl IntoIterator<Item = &'a Datum>) -> Vec<u8> {
    key::lookup(values).unwrap()
}

fn sets_under(table: &Table, prefix: &[u8]) -> Sets {
    table.sets_of_span(Some(prefix), key::after_prefix(prefix).as_deref())
}

#[test]
fn the_hash_never_changes() {
    let values = [
        Datum::Int4(0),
        Datum::Int4(1),
        Datum::Int8(1),
        Datum::Int8(-1_000_000_007),
        Datum::text(""),
        Datum::text("Z\u{fc}rich"),
        Datum::Uuid([7; 16]),
        Datum::Numeric(Numeric::parse("12.50").unwrap()),
    ];
    let bits = values.each_ref().map(|value| high_bits(key::hash(value)));
    assert_eq!(bits, [0x6B14, 0x321D, 0x321D, 0x8877, 0xC44B, 0x1EDC, 0xC707, 0xFA58]);
    let sharding = Sharding::new(1, 2, 32);
    let sets = values.each_ref().map(|value| sharding.set_of_value(value));
    assert_eq!(sets, bits.map(|bits| 2 + u32::from(bits) / 2048));
}

#[test]
fn shards_divide_the_hash_bits_without_gaps() {
    for count in [1, 3, 32, 255, 256] {
        let sharding = Sharding::new(1, 2, count);
        let bits = sharding
            .map
            .shards()
            .into_iter()
            .flat_map(|shard| shard.bits().map(move |bits| (shard.number, bits)));
        assert!(bits.clone().map(|(_, bits)| bits).eq(0..65_536));
        assert!(
            bits.clone().all(|(shard, bits)| sharding.map.set_of_bits(bits as u16) == 2 + shard)
        );
    }
}

#[test]
fn rows_and_their_entries_lie_in_the_shard_of_the_value() {
    for table in [by_flight(), Table { primary_key: Vec::new(), ..by_flight() }] {
        let mut seen = phantom_base::Set::new();
        for number in -300..300 {
            let row = [Datum::text("UA"), Datum::Int4(number), Datum::Null];
            let set = table.sharding().unwrap().set_of_value(&row[1]);
            let key = if table.primary_key.is_empty() {
                let before = [Datum::Null, Datum::Int4(7), Datum::Null];
                table.updated_row_id_key(&table.row_id_key(vec![9; 12], &before), &row)
            } else {
                encoded(&row[..2])
            };
            assert_eq!(table.set_of(&key), set);
            for (columns, is_unique) in [(&[3, 1][..], false), (&[3, 2], false), (&[1, 2], true)] {
                let index = index(columns, is_unique);
                let mut entry =
                    encoded(columns.iter().map(|attnum| &row[usize::from(*attnum) - 1]));
                entry.extend(if is_unique { &[] } else { key.as_slice() });
                assert_eq!(index.relation(&table).set_of(&entry), set);
                assert!(!index.is_global(&table));
            }
            seen.insert(set);
        }
        assert!(seen.into_iter().eq(table.sets()));
    }
}

#[test]
fn a_span_has_one_set_only_within_one_distribution_value() {
    let table = by_flight();
    for number in [0, 7, 255, -1] {
        let key = encoded(&[Datum::text("UA"), Datum::Int4(number)]);
        let set = table.set_of(&key);
        assert_eq!(sets_under(&table, &key), set..set + 1);
        assert_eq!(table.sets_of_span(Some(&key), None), 10..42);
        let later = encoded(&[Datum::text("UA"), Datum::Int4(number + 2)]);
        assert_eq!(table.sets_of_span(Some(&key), Some(&later)), 10..42);
    }
    assert_eq!(sets_under(&table, &encoded(&[Datum::text("UA")])), 10..42);
    assert_eq!(flights().sets_of_span(None, None), 1..2);
}

#[test]
fn a_global_index_places_an_entry_by_its_own_key() {
    let (table, index) = (by_flight(), index(&[1], true));
    assert!(index.is_global(&table) && !index.is_global(&flights()));
    let relation = index.relation(&table);
    let value = Datum::text("UA");
    let set = table.sharding().unwrap().set_of_value(&value);
    assert_eq!(relation.set_of(&encoded([&value])), set);
    assert_eq!(sets_under(&relation, &encoded([&value])), set..set + 1);
    let null = encoded([&Datum::Null]);
    assert_eq!(relation.sets_of_span(Some(&null), Some(&[0xFF; 9])), 10..42);
}

#[test]
fn any_bytes_get_a_set_of_the_table() {
    let hidden = Table { primary_key: Vec::new(), ..by_flight() };
    for table in [index(&[3], false).relation(&by_flight()), by_flight(), hidden] {
        for byte in 0..=255 {
            for key in [&[][..], &[byte], &[0, byte], &[1, 0, byte, byte]] {
                assert!(table.sets().contains(&table.set_of(key)));
                assert!(table.sets_of_span(Some(key), Some(&[byte])).next().is_some());
            }
        }
    }
}

#[test]
fn the_stored_form_is_that_of_the_python_half() {
    let golden = include_str!("../../../../../../tests/unit/catalog/flights_distributed.hex");
    let bytes = by_flight().encode();
    let hex = bytes.iter().fold(String::new(), |hex, byte| hex + &format!("{byte:02x}"));
    assert_eq!(hex, golden.trim());
    assert!((0..bytes.len()).all(|end| Table::decode(&bytes[..end]).is_err()));
    for table in [by_flight(), Table { distribution: Distribution::Reference, ..flights() }] {
        assert_eq!(Table::decode(&table.encode()), Ok(table));
    }
}

#[test]
fn a_sharding_that_cannot_route_is_refused() {
    for (column, first_set, count) in [(3, 2, 4), (4, 2, 4), (2, 1, 4), (2, 2, 0), (2, 2, 257)] {
        let distribution = Distribution::Hash(Sharding::new(column, first_set, count));
        assert!(Table::decode(&Table { distribution, ..flights() }.encode()).is_err());
    }
}

fn split(parent: u32, first_set: u32, points: &[u32]) -> Split {
    Split { parent, first_set, points: points.to_vec() }
}

#[test]
fn splits_divide_only_their_parents_and_are_stored() {
    let map = ShardMap::even(10, 2)
        .with_splits(vec![split(10, 20, &[5, 6]), split(22, 3, &[32_767])])
        .unwrap();
    let shards: Vec<_> =
        map.shards().iter().map(|shard| (shard.number, shard.set, shard.bits())).collect();
    assert_eq!(
        shards,
        [
            (2, 20, 0..5),
            (3, 21, 5..6),
            (5, 3, 6..32_767),
            (6, 4, 32_767..32_768),
            (1, 11, 32_768..65_536)
        ]
    );
    for (_, set, mut bits) in shards {
        assert!(bits.all(|hash_bits| map.set_of_bits(hash_bits as u16) == set));
    }
    assert_eq!(map.sets().collect::<Vec<_>>(), [3, 4, 11, 20, 21]);
    assert_eq!(map.next_number(), 7);

    let table = Table {
        distribution: Distribution::Hash(Sharding { map, ..Sharding::new(2, 10, 2) }),
        ..flights()
    };
    assert_eq!(Table::decode(&table.encode()).unwrap(), table);
}

#[test]
fn a_split_needs_inner_points_and_sets_that_its_table_never_had() {
    let map = ShardMap::even(10, 2).with_splits(vec![split(10, 20, &[1_000])]).unwrap();
    assert!(map.with_splits(vec![split(20, 8, &[1])]).is_some());
    for wrong in [
        split(20, 9, &[1]),
        split(20, 11, &[1]),
        split(20, 1, &[1]),
        split(10, 30, &[1]),
        split(20, 30, &[]),
        split(20, 30, &[0]),
        split(20, 30, &[1_000]),
        split(20, 30, &[2, 1]),
        split(20, 30, &(1..255).collect::<Vec<_>>()),
    ] {
        assert_eq!(map.with_splits(vec![wrong.clone()]), None, "{wrong:?}");
    }
}

//! Aggregates give PostgreSQL's values, however rows are spread, ordered, sent and combined.

#![allow(clippy::cast_precision_loss, reason = "the counts are small")]

use phantom_base::{Random, SeededRandom};
use phantom_functions::aggregates::{
    AGGREGATES, Aggregate, Function, Groups, Phase, States, aggregate,
};
use phantom_functions::catalog::default_format;
use phantom_types::{Array, Column, Datum, Interval, Numeric, Selection, TypeId};
use proptest::prelude::*;

/// A concrete type to use for a pseudo-type.
fn concrete(ty: TypeId) -> TypeId {
    match ty {
        TypeId::ANYARRAY => TypeId::INT4_ARRAY,
        TypeId::ANYRANGE => TypeId::INT4RANGE,
        TypeId::ANYMULTIRANGE => TypeId::INT4MULTIRANGE,
        _ if ty.is_pseudo() => TypeId::INT4,
        _ => ty,
    }
}

fn states(aggregate: &'static Aggregate) -> States {
    in_phase(aggregate, Phase::Whole)
}

fn in_phase(aggregate: &'static Aggregate, phase: Phase) -> States {
    States::new(aggregate, concrete(aggregate.ret), phase)
}

/// The value of these rows, if they all lie in one shard.
fn merged_value_of(oid: u32, rows: &[Datum]) -> Result<Datum, String> {
    let aggregate = aggregate(oid).unwrap();
    let [mut partial, mut merged] =
        [Phase::Partial, Phase::Final].map(|phase| in_phase(aggregate, phase));
    partial.grow(1);
    merged.grow(1);
    accumulate(&mut partial, Groups::One(0), aggregate, rows)?;
    merged.combine(0, &partial, 0).unwrap();
    merged.finish(0).map_err(|error| error.to_string())
}

/// Whether a whole aggregation rounds after each row.
fn adds_floats(aggregate: &Aggregate) -> bool {
    let floats = [TypeId::FLOAT4, TypeId::FLOAT8, TypeId::VECTOR, TypeId::HALFVEC];
    floats.contains(&aggregate.ret) && !matches!(aggregate.function, Function::Min | Function::Max)
}

/// The value of one group of these rows.
fn value_of(oid: u32, rows: &[Datum]) -> Result<Datum, String> {
    let aggregate = aggregate(oid).unwrap();
    let mut states = states(aggregate);
    states.grow(1);
    accumulate(&mut states, Groups::One(0), aggregate, rows)?;
    states.finish(0).map_err(|error| error.to_string())
}

fn accumulate(
    states: &mut States,
    groups: Groups<'_>,
    aggregate: &Aggregate,
    rows: &[Datum],
) -> Result<(), String> {
    // An aggregate with two arguments gets each value as both.
    let column = |ty: &TypeId| Column::from_datums(concrete(*ty), rows);
    let arguments: Vec<Column> = aggregate.args.iter().map(column).collect();
    let (all, format) = (Selection::All(rows.len()), default_format());
    states.accumulate(groups, &arguments, all, &format).map_err(|error| error.to_string())
}

fn numeric(text: &str) -> Datum {
    Datum::Numeric(Numeric::parse(text).unwrap())
}

fn numerics(texts: &[&str]) -> Vec<Datum> {
    texts.iter().map(|text| numeric(text)).collect()
}

fn floats(values: &[f64]) -> Vec<Datum> {
    values.iter().copied().map(Datum::Float8).collect()
}

fn shown(datum: &Datum) -> String {
    match datum {
        Datum::Numeric(value) => value.to_string(),
        other => format!("{other:?}"),
    }
}

#[test]
fn values_and_their_scales_are_those_of_postgresql_15() {
    let int4 = [1, 2, 2].map(Datum::Int4);
    let int8 = [i64::MAX, i64::MAX].map(Datum::Int8);
    assert_eq!(shown(&value_of(2101, &int4).unwrap()), "1.6666666666666667");
    assert_eq!(value_of(2108, &int4).unwrap(), Datum::Int8(5));
    assert_eq!(shown(&value_of(2107, &int8).unwrap()), "18446744073709551614");
    assert_eq!(shown(&value_of(2103, &numerics(&["1.50", "2.5"])).unwrap()), "2.0000000000000000");
    assert_eq!(shown(&value_of(2114, &numerics(&["1.50", "2.5"])).unwrap()), "4.00");
    let mixed = numerics(&["1e-20", "1.0000", "100"]);
    assert_eq!(shown(&value_of(2114, &mixed).unwrap()), "101.00000000000000000001");
    assert_eq!(shown(&value_of(2103, &mixed).unwrap()), "33.66666666666666666667");
    let infinite = numerics(&["Infinity", "-Infinity", "1.0"]);
    assert_eq!(shown(&value_of(2114, &infinite).unwrap()), "NaN");
    assert_eq!(value_of(2111, &floats(&[-0.0, -0.0])).unwrap(), Datum::Float8(-0.0));
    assert_eq!(value_of(2105, &floats(&[-0.0, -0.0])).unwrap(), Datum::Float8(0.0));
    assert_eq!(value_of(2136, &floats(&[-0.0, 0.0])).unwrap(), Datum::Float8(0.0));
    assert_eq!(value_of(2130, &numerics(&["1.0", "1.00"])).unwrap(), numeric("1.00"));
    assert_eq!(
        value_of(2120, &floats(&[1.0, f64::NAN, f64::INFINITY])).unwrap(),
        floats(&[f64::NAN])[0]
    );
}

#[test]
fn a_merged_correlation_stays_within_its_range() {
    let corr = AGGREGATES.iter().find(|aggregate| aggregate.name == "corr").unwrap();
    for tenths in 2..200 {
        let [mut partial, mut merged] =
            [Phase::Partial, Phase::Final].map(|phase| in_phase(corr, phase));
        partial.grow(1);
        merged.grow(1);
        let values = [[0.1, f64::from(tenths) / 10.0], [0.3, 0.9]];
        let columns = values.map(|pair| Column::from_datums(TypeId::FLOAT8, &floats(&pair)));
        partial.accumulate(Groups::One(0), &columns, Selection::All(2), &default_format()).unwrap();
        merged.combine(0, &partial, 0).unwrap();
        assert!(matches!(merged.finish(0), Ok(Datum::Float8(0.99..=1.0))));
    }
}

#[test]
fn sums_that_fit_no_type_are_refused() {
    let overflow = value_of(2111, &floats(&[1e308, 1e308])).unwrap_err();
    assert_eq!(overflow, "22003: value out of range: overflow");
    let mut states = in_phase(aggregate(2108).unwrap(), Phase::Final);
    states.grow(1);
    // Forge a state with more rows than a test could accumulate.
    let mut bytes = vec![1];
    bytes.extend(3_i64.to_le_bytes());
    bytes.extend((1_i128 << 64).to_le_bytes());
    states.combine_bytes(0, &bytes).unwrap();
    assert_eq!(states.finish(0).unwrap_err().to_string(), "22003: bigint out of range");
}

#[test]
fn no_rows_count_zero_and_sum_to_null() {
    for aggregate in AGGREGATES.iter() {
        let counts = ["count", "regr_count"].contains(&aggregate.name);
        let expected = if counts { Datum::Int8(0) } else { Datum::Null };
        assert_eq!(value_of(aggregate.oid, &[]), Ok(expected), "{}", aggregate.name);
    }
    assert_eq!(value_of(2147, &[Datum::Null, Datum::Int4(1)]), Ok(Datum::Int8(1)));
    assert_eq!(value_of(2803, &[Datum::Null, Datum::Int4(1)]), Ok(Datum::Int8(2)));
}

fn row(ty: TypeId) -> BoxedStrategy<Datum> {
    let value = match ty {
        TypeId::BOOL => any::<bool>().prop_map(Datum::Bool).boxed(),
        TypeId::INT2 => any::<i16>().prop_map(Datum::Int2).boxed(),
        TypeId::INT4 => any::<i32>().prop_map(Datum::Int4).boxed(),
        TypeId::INT8 => any::<i64>().prop_map(Datum::Int8).boxed(),
        // One exponent in ten is extreme, so that sums lose bits but seldom overflow.
        TypeId::FLOAT8 => prop_oneof![
            5 => (-1e6..1e6_f64).prop_map(Datum::Float8),
            3 => (-1.0..1.0_f64, -300..300_i32).prop_map(|(m, e)| Datum::Float8(m * 10_f64.powi(e))),
            1 => prop::sample::select(vec![0.0, -0.0, 5e-324, f64::INFINITY, f64::NAN])
                .prop_map(Datum::Float8),
        ]
        .boxed(),
        TypeId::FLOAT4 => (-1e6..1e6_f32).prop_map(Datum::Float4).boxed(),
        TypeId::NUMERIC => "-?[0-9]{1,25}(\\.[0-9]{1,20})?".prop_map(|text| numeric(&text)).boxed(),
        TypeId::DATE => any::<i32>().prop_map(Datum::Date).boxed(),
        TypeId::TIMESTAMP => any::<i64>().prop_map(Datum::Timestamp).boxed(),
        TypeId::TIMESTAMPTZ => any::<i64>().prop_map(Datum::TimestampTz).boxed(),
        TypeId::TIME => (0..86_400_000_000_i64).prop_map(Datum::Time).boxed(),
        TypeId::INTERVAL => any::<(i16, i16, i32)>()
            .prop_map(|(months, days, micros)| {
                let (months, days, micros) = (months.into(), days.into(), micros.into());
                Datum::Interval(Interval { months, days, micros })
            })
            .boxed(),
        TypeId::OID => any::<u32>().prop_map(Datum::Oid).boxed(),
        TypeId::VECTOR => [-1e6..1e6_f32, -1.0..1.0].prop_map(|elements| Datum::Vector(elements.into())).boxed(),
        TypeId::HALFVEC => [-1e4..1e4_f32, -1.0..1.0]
            .prop_map(|elements| phantom_types::vector::half::computed(&elements).unwrap())
            .boxed(),
        TypeId::TIMETZ => (0..86_400_000_000_i64, -50_000..50_000_i32)
            .prop_map(move |(micros, west)| {
                let bytes = [micros.to_be_bytes().as_slice(), &west.to_be_bytes()].concat();
                phantom_types::format::read_binary(ty, -1, &bytes, 1).unwrap()
            })
            .boxed(),
        TypeId::INET => any::<u32>()
            .prop_map(move |address| {
                let bytes = [[2, 32, 0, 4], address.to_be_bytes()].concat();
                phantom_types::format::read_binary(ty, -1, &bytes, 1).unwrap()
            })
            .boxed(),
        TypeId::PG_LSN => any::<u64>().prop_map(Datum::Lsn).boxed(),
        TypeId::TEXT => "[a-c\u{e9}]{0,4}".prop_map(|text| Datum::text(&text)).boxed(),
        TypeId::BPCHAR => "[a-c]{4}".prop_map(|text| Datum::Padded(text.into())).boxed(),
        // All have one length, since `array_agg` cannot stack others.
        TypeId::INT4_ARRAY => any::<[i32; 2]>()
            .prop_map(move |pair| Array::of(ty, &pair.map(Datum::Int4)))
            .prop_map(|array| Datum::Array(array.into()))
            .boxed(),
        TypeId::BYTEA => "[a-c]{0,4}".prop_map(|text| Datum::Bytes(text.as_bytes().into())).boxed(),
        TypeId::CITEXT => {
            "[ab]{0,3}".prop_map(move |text| Datum::packed(ty, text.into_bytes())).boxed()
        }
        _ => by_binary_form(ty),
    };
    prop_oneof![1 => Just(Datum::Null), 6 => value].boxed()
}

fn by_binary_form(ty: TypeId) -> BoxedStrategy<Datum> {
    let value = move |[a, b]: [u8; 2]| {
        let range = [2, 0, 0, 0, 4, 0, 0, 0, a, 0, 0, 0, 4, 0, 0, 0, a.saturating_add(b % 16)];
        let bytes = match ty {
            TypeId::INT4RANGE => range.to_vec(),
            TypeId::INT4MULTIRANGE => [&[0, 0, 0, 1, 0, 0, 0, 17], &range[..]].concat(),
            TypeId::BIT => vec![0, 0, 0, 16, a, b],
            TypeId::TID => vec![0, 0, 0, a, 0, b],
            TypeId::MONEY | TypeId::XID8 => vec![0, 0, 0, a, 0, 0, 0, b],
            _ => panic!("no aggregate takes {ty}"),
        };
        phantom_types::format::read_binary(ty, -1, &bytes, 1).unwrap()
    };
    any::<[u8; 2]>().prop_map(value).boxed()
}

fn every_aggregate() -> impl Strategy<Value = &'static Aggregate> {
    (0..AGGREGATES.len()).prop_map(|at| &AGGREGATES[at])
}

fn case() -> impl Strategy<Value = (&'static Aggregate, Vec<Datum>, u64)> {
    every_aggregate().prop_flat_map(|aggregate| {
        let ty = concrete(aggregate.args.first().copied().unwrap_or(TypeId::INT4));
        let is_named = aggregate.function == Function::JsonObject;
        let row = row(ty).prop_filter("a name", move |row| !is_named || !row.is_null());
        (Just(aggregate), prop::collection::vec(row, 0..60), any::<u64>())
    })
}

/// Equality as in SQL, since an aggregate may keep any of several equal values.
fn same(a: &Result<Datum, String>, b: &Result<Datum, String>) -> bool {
    match (a, b) {
        (Ok(a), Ok(b)) => a.compare(b).is_eq(),
        (a, b) => a == b,
    }
}

proptest! {
    #[test]
    fn neither_order_nor_placement_changes_a_value((aggregate, mut rows, seed) in case()) {
        let expected = merged_value_of(aggregate.oid, &rows);
        prop_assert!(adds_floats(aggregate) || same(&value_of(aggregate.oid, &rows), &expected));
        let mut random = SeededRandom::new(seed);
        let shows_order = aggregate.function.shows_order() || aggregate.function == Function::First;
        if !shows_order {
            for at in (1..rows.len()).rev() {
                rows.swap(at, random.below(at as u64 + 1) as usize);
            }
        }
        // Spread over groups, which then travel as bytes into one.
        let mut groups: Vec<u32> = rows.iter().map(|_| random.below(4) as u32).collect();
        if shows_order {
            groups.sort_unstable();
        }
        let mut spread = in_phase(aggregate, Phase::Partial);
        spread.grow(4);
        accumulate(&mut spread, Groups::Each(&groups), aggregate, &rows).unwrap();
        let mut joined = in_phase(aggregate, Phase::Final);
        joined.grow(1);
        for group in if shows_order { [0, 1, 2, 3] } else { [2, 0, 3, 1] } {
            let mut bytes = Vec::new();
            spread.serialize(group, &mut bytes).unwrap();
            joined.combine_bytes(0, &bytes).unwrap();
        }
        let actual = joined.finish(0).map_err(|error| error.to_string());
        prop_assert!(same(&actual, &expected), "{}: {actual:?} {expected:?}", aggregate.name);

        // Value by value.
        let mut single = states(aggregate);
        single.grow(1);
        let add = |row| accumulate(&mut single, Groups::One(0), aggregate, row);
        let added = rows.chunks(1).try_for_each(add);
        let actual = added.and_then(|()| single.finish(0).map_err(|error| error.to_string()));
        prop_assert!(same(&actual, &value_of(aggregate.oid, &rows)));
    }

    #[test]
    fn an_exact_sum_is_the_rational_one(values in prop::collection::vec(-1e9_f64..1e9, 1..50)) {
        // Rounded to 2^-20 the values are whole multiples of it, and their sum fits an i128.
        let unit = f64::from(1_u32 << 20);
        let wholes: Vec<i64> = values.iter().map(|value| (value * unit) as i64).collect();
        let rows: Vec<Datum> =
            wholes.iter().map(|&whole| Datum::Float8(whole as f64 / unit)).collect();
        let exact: i64 = wholes.iter().sum();
        prop_assert_eq!(merged_value_of(2111, &rows), Ok(Datum::Float8(exact as f64 / unit)));
    }

    #[test]
    fn malformed_states_never_panic(
        aggregate in every_aggregate(),
        mut bytes in prop::collection::vec(any::<u8>(), 0..40),
        formatted in any::<bool>(),
    ) {
        if formatted && let Some(first) = bytes.first_mut() {
            *first = phantom_functions::aggregates::STATE_FORMAT;
        }
        let mut states = in_phase(aggregate, Phase::Final);
        states.grow(1);
        if states.combine_bytes(0, &bytes).is_ok() {
            let _ = states.finish(0);
        }
    }

    #[test]
    fn min_and_max_of_texts_account_only_for_the_kept_value(
        lengths in prop::collection::vec(0..2_000_usize, 1..60),
        greatest in any::<bool>(),
    ) {
        let name = if greatest { "max" } else { "min" };
        let of_text = |of: &&phantom_functions::aggregates::Aggregate| of.ret == TypeId::TEXT;
        let aggregate = phantom_functions::aggregates::aggregates_named(name).find(of_text).unwrap();
        let mut states = states(aggregate);
        states.grow(1);
        let empty = states.size_bytes();
        for length in &lengths {
            let text = Datum::text(&"x".repeat(*length));
            accumulate(&mut states, Groups::One(0), aggregate, &[text]).unwrap();
            let Datum::Text(kept) = states.finish(0).unwrap() else { panic!("a text is kept") };
            prop_assert_eq!(states.size_bytes() - empty, kept.len());
        }
    }

    #[test]
    fn unselected_rows_are_not_accumulated(
        values in prop::collection::vec(any::<i32>(), 1..50),
    ) {
        let datums: Vec<Datum> = values.iter().copied().map(Datum::Int4).collect();
        let column = Column::from_datums(TypeId::INT4, &datums);
        let rows: Vec<u32> = (0..values.len() as u32).step_by(2).collect();
        let mut states = in_phase(aggregate(2108).unwrap(), Phase::Whole);
        states.grow(1);
        let selection = Selection::Rows { rows: &rows, of: values.len() };
        let format = default_format();
        states.accumulate(Groups::One(0), &[column], selection, &format).unwrap();
        let expected: i64 = values.iter().step_by(2).copied().map(i64::from).sum();
        prop_assert_eq!(states.finish(0).unwrap(), Datum::Int8(expected));
    }
}

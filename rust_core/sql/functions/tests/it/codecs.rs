//! Properties of keys, rows and formats, over values of every type.

use phantom_functions::catalog::built_in_view;
use phantom_types::codec::comparison::KeySupport;
use phantom_types::codec::{comparison, key, row::RowLayout};
use phantom_types::format::{read_binary, read_text, write_binary, write_text};
use phantom_types::{
    Array, Column, Datum, Dimension, Interval, NO_TYPMOD, Numeric, Selection, TypeId,
};
use proptest::prelude::*;

fn numeric() -> impl Strategy<Value = Numeric> {
    let finite =
        ("-?[0-9]{1,45}", "(\\.[0-9]{1,30})?", -40_i32..40).prop_map(|(whole, fraction, e)| {
            Numeric::parse(&format!("{whole}{fraction}e{e}")).unwrap()
        });
    let small = (-2000_i64..2000, 0_u32..4).prop_map(|(n, s)| Numeric::from_i128(n.into(), s));
    let special =
        prop::sample::select(vec![Numeric::NAN, Numeric::INFINITY, Numeric::NEGATIVE_INFINITY]);
    prop_oneof![4 => finite, 4 => small, 1 => special]
}

/// A text of JSON, with blanks here and there.
fn json() -> impl Strategy<Value = String> {
    let text = || "[a-c \u{e9}]{0,3}".prop_map(|text| format!("\"{text}\""));
    let number = numeric().prop_filter_map("JSON has finite numbers", |number| {
        Some(number.to_string()).filter(|text| !text.contains(['N', 'I']))
    });
    let word = prop::sample::select(vec!["null", "true", "false"]).prop_map(str::to_owned);
    prop_oneof![number, text(), word].prop_recursive(3, 12, 4, move |inner| {
        let items = prop::collection::vec(inner.clone(), 0..4);
        let members = prop::collection::vec((text(), inner), 0..4);
        let member = |(name, value): (String, String)| format!("{name}:{value}");
        prop_oneof![
            items.prop_map(|of| format!("[{}]", of.join(" , "))),
            members.prop_map(move |of| {
                format!("{{ {}}}", of.into_iter().map(member).collect::<Vec<_>>().join(","))
            }),
        ]
    })
}

#[expect(clippy::too_many_lines, reason = "one arm for each type")]
fn value(ty: TypeId) -> BoxedStrategy<Datum> {
    let value = match ty {
        TypeId::BOOL => any::<bool>().prop_map(Datum::Bool).boxed(),
        TypeId::INT2 => any::<i16>().prop_map(Datum::Int2).boxed(),
        TypeId::INT4 => any::<i32>().prop_map(Datum::Int4).boxed(),
        TypeId::INT8 => prop_oneof![any::<i64>(), -300_i64..300].prop_map(Datum::Int8).boxed(),
        TypeId::FLOAT8 => prop_oneof![any::<f64>(), (-9_i8..9).prop_map(f64::from)]
            .prop_map(Datum::Float8)
            .boxed(),
        TypeId::FLOAT4 => prop_oneof![any::<f32>(), (-9_i8..9).prop_map(f32::from)]
            .prop_map(Datum::Float4)
            .boxed(),
        TypeId::BYTEA => prop::collection::vec(prop::sample::select(vec![0, 1, 254, 255]), 0..6)
            .prop_map(|bytes| Datum::Bytes(bytes.into()))
            .boxed(),
        TypeId::VECTOR => prop::collection::vec(
            prop_oneof![-1e30..1e30_f32, (-2_i8..2).prop_map(f32::from)],
            1..4,
        )
        .prop_map(|elements| Datum::Vector(elements.into()))
        .boxed(),
        TypeId::HALFVEC | TypeId::SPARSEVEC => [-9_i8..9, -2..2]
            .prop_map(move |[a, b]| {
                let text = match ty {
                    TypeId::HALFVEC => format!("[{a}.5,{b}]"),
                    _ => format!("{{1:{b},3:{a}}}/4"),
                };
                read_text(ty, NO_TYPMOD, &text, &crate::golden::context()).unwrap()
            })
            .boxed(),
        _ if ty.is_packed() => packed(ty),
        TypeId::PG_LSN => any::<u64>().prop_map(Datum::Lsn).boxed(),
        TypeId::UUID => any::<[u8; 16]>().prop_map(Datum::Uuid).boxed(),
        TypeId::VOID => Just(Datum::Text("".into())).boxed(),
        TypeId::BPCHAR => "[a-c ]{0,6}".prop_map(|text| Datum::Padded(text.into())).boxed(),
        TypeId::CHAR => (0_u8..128).prop_map(Datum::Char).boxed(),
        TypeId::OID => any::<u32>().prop_map(Datum::Oid).boxed(),
        TypeId::TIME => (0..=86_400_000_000_i64).prop_map(Datum::Time).boxed(),
        TypeId::TIMESTAMP => prop_oneof![
            -211_813_488_000_000_000_i64..9_223_371_331_200_000_000,
            Just(i64::MAX),
            Just(i64::MIN)
        ]
        .prop_map(Datum::Timestamp)
        .boxed(),
        TypeId::INTERVAL => {
            let few = (-3_i32..3, -40_i32..40, -100_000_000_000_i64..100_000_000_000);
            prop_oneof![(any::<i32>(), any::<i32>(), any::<i64>()), few]
                .prop_map(|(months, days, micros)| Interval { months, days, micros })
                .prop_map(Datum::Interval)
                .boxed()
        }
        TypeId::NUMERIC => numeric().prop_map(Datum::Numeric).boxed(),
        TypeId::DATE => prop_oneof![-2_451_545_i32..2_145_031_949, Just(i32::MAX), Just(i32::MIN)]
            .prop_map(Datum::Date)
            .boxed(),
        TypeId::TIMESTAMPTZ => prop_oneof![
            -211_813_488_000_000_000_i64..9_223_371_331_200_000_000,
            Just(i64::MAX),
            Just(i64::MIN)
        ]
        .prop_map(Datum::TimestampTz)
        .boxed(),
        TypeId::JSON => json().prop_map(|text| Datum::Json(text.into())).boxed(),
        TypeId::JSONB => json()
            .prop_map(|text| {
                read_text(TypeId::JSONB, NO_TYPMOD, &text, &crate::golden::context()).unwrap()
            })
            .boxed(),
        TypeId::REGTYPE => prop::sample::select(TypeId::ALL.to_vec())
            .prop_map(|ty| Datum::Registered(TypeId::REGTYPE, ty.shown_oid()))
            .boxed(),
        // OIDs that have no name, since function names need not be unique.
        TypeId::REGPROC
        | TypeId::REGPROCEDURE
        | TypeId::REGCLASS
        | TypeId::REGCONFIG
        | TypeId::REGNAMESPACE
        | TypeId::REGROLE => prop_oneof![Just(0), 1_u32 << 20..]
            .prop_map(move |oid| Datum::Registered(ty, oid))
            .boxed(),
        _ if ty.is_array() => array(ty),
        _ => "[a-c\\x01\u{e9}\u{10ffff}]{0,6}".prop_map(|text| Datum::text(&text)).boxed(),
    };
    prop_oneof![1 => Just(Datum::Null), 9 => value].boxed()
}

/// Arrays of up to two dimensions. `int2vector` and `oidvector` have one, and no NULLs.
fn array(ty: TypeId) -> BoxedStrategy<Datum> {
    let element = ty.element().unwrap();
    let rows = move |count: usize| prop::collection::vec(value(element), count);
    let shape = (0_i32..4, 1_i32..3, -1_i32..3, any::<bool>());
    shape
        .prop_flat_map(move |(length, width, lower, is_flat)| {
            let width = if is_flat || ty.is_vector() { 1 } else { width };
            (Just((length, width, lower, is_flat)), rows((length * width) as usize))
        })
        .prop_map(move |((length, width, lower, is_flat), elements)| {
            if ty.is_vector() {
                let elements: Vec<_> = elements.into_iter().filter(|one| !one.is_null()).collect();
                return Datum::Array(Array::of(ty, &elements).into());
            }
            let dimension = |length| Dimension { length, lower };
            let mut dimensions = vec![dimension(length)];
            if !is_flat {
                dimensions.push(dimension(width));
            }
            let elements = Column::from_datums(element, &elements);
            Datum::Array(Array::new(ty, dimensions, elements).unwrap().into())
        })
        .boxed()
}

fn types() -> impl Strategy<Value = TypeId> {
    prop::sample::select(TypeId::ALL.to_vec())
}

/// Two tuples with the same column types.
fn two_tuples() -> impl Strategy<Value = (Vec<Datum>, Vec<Datum>)> {
    prop::collection::vec(types(), 1..4).prop_flat_map(|types| {
        let tuple = || types.iter().map(|&ty| value(ty)).collect::<Vec<_>>();
        (tuple(), tuple())
    })
}

fn row() -> impl Strategy<Value = (Vec<TypeId>, Vec<Datum>)> {
    prop::collection::vec(types(), 0..20).prop_flat_map(|types| {
        let values: Vec<_> = types.iter().map(|&ty| value(ty)).collect();
        (Just(types), values)
    })
}

fn key_support(value: &Datum) -> KeySupport {
    let ty = match value {
        Datum::Packed(ty, _) => *ty,
        Datum::Array(array) => array.ty(),
        _ => return KeySupport::Order,
    };
    KeySupport::of(ty, &built_in_view())
}

proptest! {
    #[test]
    fn keys_sort_as_their_tuples_and_equal_values_share_one((a, b) in two_tuples()) {
        let bytes = |tuple: &[Datum]| {
            let mut out = Vec::new();
            for value in tuple { comparison::encode_column(value, &mut out); }
            out
        };
        let order = a
            .iter()
            .zip(&b)
            .map(|(a, b)| a.compare(b))
            .find(|order| order.is_ne())
            .unwrap_or(std::cmp::Ordering::Equal);
        let (key_a, key_b) = (bytes(&a), bytes(&b));
        prop_assert_eq!(key_a.cmp(&key_b), order);
        prop_assert!(order.is_eq() || !key_a.starts_with(&key_b) && !key_b.starts_with(&key_a));
        for (a, b) in a.iter().zip(&b) {
            let support = key_support(a).min(key_support(b));
            if support >= KeySupport::Equality {
                prop_assert_eq!(a.compare(b).is_eq(), a.hash() == b.hash());
            }
            for value in [a, b].into_iter().filter(|_| support == KeySupport::Order) {
                prop_assert_eq!(key::lookup([value]), Some(bytes(std::slice::from_ref(value))));
            }
        }
    }

    #[test]
    fn a_key_splits_into_its_columns_which_hash_as_their_values((types, values) in row()) {
        let mut bytes = Vec::new();
        for value in &values { key::encode_column(value, &mut bytes); }
let mut rest = bytes.as_slice();
        for (ty, value) in types.iter().zip(&values) {
            let column;
            (column, rest) = rest.split_at(key::column_len(*ty, rest).unwrap());
            prop_assert_eq!(key::hash_encoded(column), key::hash(value));
            prop_assert_eq!(key::is_null(column), value.is_null());
            for cut in 0..column.len() {
                prop_assert_eq!(key::column_len(*ty, &column[..cut]), None);
            }
        }
        prop_assert!(rest.is_empty());
    }

    #[test]
    fn no_bytes_have_a_column_longer_than_themselves(
        ty in types(),
        bytes in prop::collection::vec(prop_oneof![0_u8..8, 0x76_u8..0x8A, any::<u8>()], 0..24),
    ) {
        prop_assert!(key::column_len(ty, &bytes).is_none_or(|len| len <= bytes.len()));
    }

    #[test]
    fn rows_give_back_what_was_put_in((types, values) in row(), older in 0_usize..20) {
        let layout = RowLayout::new(&types);
        let mut bytes = Vec::new();
        layout.encode(&values, &mut bytes).unwrap();
        prop_assert_eq!(&layout.open(&bytes).unwrap().values(&[]).unwrap(), &values);

        let older = older.min(types.len());
        let mut old_bytes = Vec::new();
        RowLayout::new(&types[..older]).encode(&values[..older], &mut old_bytes).unwrap();
        let columns: Vec<usize> = (0..types.len()).rev().collect();
        let batch = layout.decode(&[&bytes, &old_bytes], &columns, &values).unwrap();
        for (place, &column) in columns.iter().enumerate() {
            prop_assert_eq!(&batch.column(place).datum(0), &values[column]);
            prop_assert_eq!(&batch.column(place).datum(1), &values[column]);
        }
    }

    #[test]
    fn text_and_binary_read_back_what_they_print((ty, value) in types().prop_flat_map(|ty| {
        (Just(ty), value(ty))
    })) {
        prop_assume!(!value.is_null());
        let cx = crate::golden::context();
        let (mut text, mut binary) = (String::new(), Vec::new());
        write_text(&value, &cx.format, &mut text);
        write_binary(&value, &mut binary);
        prop_assert_eq!(&read_text(ty, NO_TYPMOD, &text, &cx).unwrap(), &value);
        prop_assert_eq!(&read_binary(ty, NO_TYPMOD, &binary, 1).unwrap(), &value);
    }

    #[test]
    fn no_text_or_bytes_make_an_input_function_panic(
        ty in types(),
        text in "[-+0-9a-zA-Z:./ ]{0,24}|\\PC{0,12}",
        bytes in prop::collection::vec(any::<u8>(), 0..24),
    ) {
        let cx = crate::golden::context();
        let _ = read_text(ty, NO_TYPMOD, &text, &cx);
        let _ = read_binary(ty, NO_TYPMOD, &bytes, 1);
    }

    #[test]
    fn columns_move_rows_unchanged((ty, values) in types().prop_flat_map(|ty| {
        (Just(ty), prop::collection::vec(value(ty), 1..150))
    })) {
        let column = Column::from_datums(ty, &values);
        let reversed: Vec<u32> = (0..values.len() as u32).rev().collect();
        let gathered = column.gather(&reversed);
        let mut appended = column.clone();
        appended.append(&gathered);
        let mut hashes = vec![0; values.len()];
        column.hash_rows(Selection::All(values.len()), &mut hashes);
        for (row, value) in values.iter().enumerate() {
            prop_assert_eq!(hashes[row], value.hash());
            prop_assert_eq!(&column.datum(row), value);
            prop_assert_eq!(&gathered.datum(values.len() - 1 - row), value);
            prop_assert_eq!(&appended.datum(2 * values.len() - 1 - row), value);
        }
        prop_assert_eq!(column.slice(1..values.len()).len(), values.len() - 1);
    }

    #[test]
    fn numerics_obey_the_laws_of_arithmetic(a in numeric(), b in numeric(), c in numeric()) {
        let same = |x: Numeric, y: Numeric| x.compare(&y).is_eq();
        prop_assume!(a.is_finite() && b.is_finite() && c.is_finite());
        prop_assert!(same(a.add(&b).unwrap().subtract(&b).unwrap(), a.clone()));
        prop_assert!(same(a.multiply(&b).unwrap(), b.multiply(&a).unwrap()));
        let left = a.multiply(&b.add(&c).unwrap()).unwrap();
        let right = a.multiply(&b).unwrap().add(&a.multiply(&c).unwrap()).unwrap();
        prop_assert!(same(left, right));
        if b.signum() != 0 {
            let quotient = a.divide(&b).unwrap().trunc(0).unwrap();
            let rest = a.remainder(&b).unwrap();
            prop_assert!(rest.abs().compare(&b.abs()).is_lt());
            prop_assert!(rest.signum() * a.signum() >= 0);
            // The quotient is rounded, so that it may cross a whole number upwards.
            let whole = a.subtract(&rest).unwrap();
            let back = quotient.multiply(&b).unwrap().subtract(&whole).unwrap();
            let rounded = quotient.abs().to_string().len() > 15;
            prop_assert!(rounded || back.abs().compare(&b.abs()).is_le());
        }
        let mut stored = Vec::new();
        a.write_stored(&mut stored);
        prop_assert_eq!(Numeric::read_stored(&stored), Some(a));
    }
}

/// Random values of a packed type other than a vector, generated from their text form.
fn packed(ty: TypeId) -> BoxedStrategy<Datum> {
    let pattern = match ty {
        TypeId::TSVECTOR => "([ab]{1,2}(:[1-3][AB]?)? ){0,3}",
        TypeId::TSQUERY => "!?[ab](:A)?( (&|<->) [ab]){0,2}",
        TypeId::INET => "1[01][.]0[.][01][.]1(/[12]?[0-9])?|[a-f]::[01](/[1-9])?",
        TypeId::CIDR => "1[01][.][01]/(16|24)|[a-f]::/(16|64)",
        TypeId::TIMETZ => "[02][0-3]:00:00([.]5)?[+-]0[0-2]",
        TypeId::MACADDR => "[0f]{12}",
        TypeId::CITEXT => "[aAbB]{0,3}",
        TypeId::HSTORE => "([ab]=>(NULL|x),){0,3}",
        TypeId::REFCURSOR => "[a-z <>]{0,4}",
        TypeId::JSONPATH => "[$]([.][ab*]){0,2}",
        TypeId::INT4RANGE | TypeId::INT8RANGE | TypeId::NUMRANGE => {
            r"empty|[(\[][1-3]?,[3-5]?[)\]]"
        }
        TypeId::INT4MULTIRANGE | TypeId::INT8MULTIRANGE | TypeId::NUMMULTIRANGE => {
            r"\{([(\[][1-2]?,[2-4][)\]](,\[[4-6],7?\))?)?\}"
        }
        _ if ty.is_multirange() => r"\{(\(,2020-01-0[1-3]\)(,\[2020-01-0[3-5],\))?)?\}",
        TypeId::MONEY | TypeId::XID | TypeId::XID8 => "-?[0-9]{1,12}",
        TypeId::MACADDR8 => "[0f]{16}",
        TypeId::TID => "[(][0-9]{1,4},[0-9]{1,4}[)]",
        TypeId::PG_SNAPSHOT | TypeId::TXID_SNAPSHOT => "[1-3]:[7-9]:(4(,6)?)?",
        TypeId::LTREE | TypeId::LQUERY => "[a0]{1,2}([.][a0]){0,2}",
        TypeId::LTXTQUERY => "!?[ab]([&|][ab]){0,2}",
        _ if ty.is_range() => r"empty|[(\[](2020-01-0[1-3])?,(2020-01-0[3-5]|infinity)?[)\]]",
        _ => "[01]{0,16}",
    };
    let read = move |text: String| read_text(ty, NO_TYPMOD, &text, &crate::golden::context());
    pattern.prop_map(move |text| read(text).unwrap()).boxed()
}

//! Calls every procedure with extreme arguments. Each must return a value or an error,
//! because a panic would end the whole node.

use phantom_base::{Random, SeededRandom};
use phantom_functions::catalog::{PROCEDURES, Procedure};
use phantom_functions::{Argument, catalog};
use phantom_types::format::{read_text, write_binary, write_text};
use phantom_types::signature::Volatility;
use phantom_types::{
    Array, Column, Datum, Dimension, Interval, NO_TYPMOD, Numeric, Selection, TypeId, record,
};

use crate::golden::context;

fn texts() -> Vec<Datum> {
    let long = "a\u{e9}%".repeat(1000);
    ["", "a", "A ", "\u{e9}", "\u{10ffff}x", "%", "\\", "_\\%", "year", "UTC", "numeric", &long]
        .map(Datum::text)
        .into()
}

fn numerics() -> Vec<Datum> {
    let texts = [
        "0",
        "0.000",
        "1",
        "-1",
        "0.5",
        "-2.5",
        "1.000000001",
        "99999999999999999999.5",
        "2147483648",
        "9223372036854775807.5",
        "1e-100",
        "1e100",
        "NaN",
        "Infinity",
        "-Infinity",
    ];
    texts.map(|text| Datum::Numeric(Numeric::parse(text).unwrap())).into()
}

/// A type's extreme values, zero, and values near the rounding limits of conversions.
#[allow(clippy::too_many_lines, reason = "a table, with a row for each type")]
fn extremes(ty: TypeId) -> Vec<Datum> {
    match ty {
        TypeId::BOOL => [false, true].map(Datum::Bool).into(),
        TypeId::INT2 => [i16::MIN, -1, 0, 1, 7, i16::MAX].map(Datum::Int2).into(),
        TypeId::INT4 => {
            [i32::MIN, i32::MIN + 1, -1000, -1, 0, 1, 2, 1000, i32::MAX].map(Datum::Int4).into()
        }
        TypeId::INT8 => [i64::MIN, i64::MIN + 1, -1, 0, 1, 10, i64::MAX].map(Datum::Int8).into(),
        TypeId::FLOAT8 => {
            let (max, least) = (f64::MAX, f64::MIN_POSITIVE);
            let ends = [-max, -1.5, -0.0, 0.0, 5e-324, least, 0.5, 2.0, 1e15, 9.3e18, max];
            let others = [f64::NAN, f64::INFINITY, f64::NEG_INFINITY];
            ends.into_iter().chain(others).map(Datum::Float8).collect()
        }
        TypeId::FLOAT4 => {
            let ends = [f32::MIN, -0.0, 0.0, 1e-45, 0.5, f32::MAX, f32::NAN, f32::INFINITY];
            ends.map(Datum::Float4).into()
        }
        TypeId::BYTEA => {
            [&b""[..], b"\0", b"\xff%_\\", &[7; 100]].map(|bytes| Datum::Bytes(bytes.into())).into()
        }
        TypeId::VECTOR => [&[0.0][..], &[f32::MAX], &[1e-45], &[f32::MIN, -0.0], &[1.0; 100]]
            .map(|elements| Datum::Vector(elements.into()))
            .into(),
        TypeId::HALFVEC => ["[0]", "[65504]", "[6e-8]", "[-65504,-0]"]
            .map(|text| read_text(ty, NO_TYPMOD, text, &context()).unwrap())
            .into(),
        TypeId::SPARSEVEC => ["{}/1", "{1:3e38}/1", "{1:1e-45,1000000000:-3e38}/1000000000"]
            .map(|text| read_text(ty, NO_TYPMOD, text, &context()).unwrap())
            .into(),
        TypeId::RECORD => [&[][..], &[Datum::Null], &[Datum::text("\"(,"), Datum::text("")]]
            .map(|fields| record::pack(ty, &vec![TypeId::TEXT; fields.len()], fields, &[]).unwrap())
            .into(),
        _ if ty.is_packed() => packed(ty),
        TypeId::PG_LSN => [0, u64::MAX].map(Datum::Lsn).into(),
        TypeId::UUID => [[0; 16], [0xFF; 16]].map(Datum::Uuid).into(),
        TypeId::BPCHAR => ["", " ", "a  ", "%"].map(|text| Datum::Padded(text.into())).into(),
        TypeId::CHAR => [0, b'a', 0xFF].map(Datum::Char).into(),
        TypeId::OID => [0, 1, u32::MAX].map(Datum::Oid).into(),
        TypeId::TIME => [0, 1, 86_400_000_000].map(Datum::Time).into(),
        TypeId::TIMESTAMP => {
            [i64::MIN, -211_813_488_000_000_000, 0, 9_223_371_331_199_999_999, i64::MAX]
                .map(Datum::Timestamp)
                .into()
        }
        TypeId::INTERVAL => {
            let (least, most) = ((i32::MIN, i32::MIN, i64::MIN), (i32::MAX, i32::MAX, i64::MAX));
            [least, (0, 0, 0), (1, -1, 1), (0, 0, i64::MAX), (0, 1, 0), most]
                .map(|(months, days, micros)| Datum::Interval(Interval { months, days, micros }))
                .into()
        }
        TypeId::NUMERIC => numerics(),
        TypeId::DATE => [i32::MIN, -2_451_545, 0, 2_145_031_948, i32::MAX].map(Datum::Date).into(),
        TypeId::TIMESTAMPTZ => {
            [i64::MIN, -211_813_488_000_000_000, 0, 9_223_371_331_199_999_999, i64::MAX]
                .map(Datum::TimestampTz)
                .into()
        }
        TypeId::JSON | TypeId::JSONB => {
            let deep = format!("{}1{}", "[".repeat(900), "]".repeat(900));
            let texts = ["null", "-0.50", "\"\u{e9}\"", "[]", "{}", "[1, [null], {\"a\": \"b\"}]"];
            let texts = texts.into_iter().chain([deep.as_str()]);
            texts.map(|text| read_text(ty, NO_TYPMOD, text, &context()).unwrap()).collect()
        }
        TypeId::REGPROC
        | TypeId::REGCLASS
        | TypeId::REGTYPE
        | TypeId::REGCONFIG
        | TypeId::REGNAMESPACE
        | TypeId::REGPROCEDURE
        | TypeId::REGROLE
        | MOOD => [0, 23, u32::MAX].map(|oid| Datum::Registered(ty, oid)).into(),
        _ if ty.is_array() => {
            let element = ty.element().unwrap();
            let mut elements: Vec<Datum> = extremes(element).into_iter().take(3).collect();
            let whole = Array::of(ty, &elements);
            let dimensions = vec![Dimension { length: 1, lower: i32::MIN }; 2];
            let one = Column::from_datums(element, &elements[..1]);
            elements.clear();
            if ty.is_vector() {
                return [whole, Array::empty(ty)].map(|array| Datum::Array(array.into())).into();
            }
            let deep = Array::new(ty, dimensions, one).unwrap();
            [whole, Array::empty(ty), deep].map(|array| Datum::Array(array.into())).into()
        }
        _ => texts(),
    }
}

/// An enum type whose labels are not in any catalog.
const MOOD: TypeId = TypeId(20_002);

/// A concrete type to use for a pseudo-type.
fn concrete(ty: TypeId) -> TypeId {
    match ty {
        TypeId::ANY => TypeId::TEXT,
        TypeId::ANYENUM => MOOD,
        TypeId::ANYRANGE => TypeId::INT4RANGE,
        TypeId::ANYMULTIRANGE => TypeId::INT4MULTIRANGE,
        TypeId::ANYARRAY | TypeId::ANYCOMPATIBLEARRAY => TypeId::INT4_ARRAY,
        _ if ty.is_pseudo() => TypeId::INT4,
        _ => ty,
    }
}

/// All choices of one value for each argument.
fn choices(types: &[TypeId]) -> Vec<Vec<Datum>> {
    types.iter().fold(vec![Vec::new()], |heads, ty| {
        let mut values = extremes(concrete(*ty));
        if types.len() > 4 {
            // With this many arguments, the first, middle and last values are enough.
            values =
                vec![values[0].clone(), values[values.len() / 2].clone(), values.pop().unwrap()];
        }
        heads
            .iter()
            .flat_map(|head| {
                values.iter().map(|value| [head.as_slice(), std::slice::from_ref(value)].concat())
            })
            .collect()
    })
}

/// All procedures but those whose arguments of type `any` must be rows, which the binder ensures.
fn procedures() -> impl Iterator<Item = &'static Procedure> {
    use catalog::{MAKE_ROW, ROW_FIELD, ROW_NULL_TEST, ROW_TO_RECORD};
    PROCEDURES.iter().filter(|procedure| {
        ![MAKE_ROW, ROW_FIELD, ROW_NULL_TEST, ROW_TO_RECORD].contains(&procedure.oid)
    })
}

/// Describes a call that panics, or whose batch and scalar results differ.
fn broken_call(procedure: &Procedure, arguments: &[Datum]) -> Option<String> {
    let called = std::panic::catch_unwind(|| call(procedure, arguments));
    called.is_err().then(|| format!("{} of {arguments:?}", procedure.name))
}

fn call(procedure: &Procedure, arguments: &[Datum]) {
    let cx = context();
    let returns = concrete(procedure.ret);
    let alone = procedure.call_as(returns, arguments, &cx);
    let columns: Vec<Column> = arguments
        .iter()
        .zip(procedure.args)
        .map(|(value, ty)| {
            let other = if procedure.strict { &Datum::Null } else { value };
            Column::from_datums(concrete(*ty), [value, other, value])
        })
        .collect();
    let batch: Vec<Argument<'_>> = columns.iter().map(Argument::Column).collect();
    let many = procedure.evaluate_as(returns, &batch, Selection::All(3), &cx);
    match (&alone, &many) {
        (Ok(_), Ok(_)) if procedure.volatility == Volatility::Volatile => {}
        (Ok(one), Ok(column)) => assert_eq!(*one, column.datum(0), "{}", procedure.name),
        (one, many) => {
            let code = |failed: Option<&phantom_base::Error>| failed.map(|error| error.sqlstate);
            let (one, many) = (code(one.as_ref().err()), code(many.as_ref().err()));
            assert_eq!(one, many, "{}", procedure.name);
        }
    }
    if let Ok(value) = alone
        && !value.is_null()
    {
        write_text(&value, &cx.format, &mut String::new());
        write_binary(&value, &mut Vec::new());
    }
}

#[test]
#[ignore = "slow"]
fn no_procedure_ends_the_process_at_the_ends_of_its_arguments() {
    let mut broken = Vec::new();
    for procedure in procedures() {
        broken.extend(
            choices(procedure.args)
                .into_iter()
                .find_map(|arguments| broken_call(procedure, &arguments)),
        );
    }
    assert!(broken.is_empty(), "{broken:#?}");
}

/// Fragments from which templates, patterns, literals, paths and JSON are built.
const PIECES: &[&str] = &[
    "a",
    "é",
    "\u{10ffff}",
    "z",
    " ",
    "  ",
    "\\",
    "\"",
    "'",
    "%",
    "%s",
    "%1$L",
    "%-5I",
    "_",
    ".",
    ",",
    "-",
    "+",
    "0",
    "9",
    "12",
    "99",
    "000",
    "(",
    ")",
    "[",
    "]",
    "{",
    "}",
    "[^",
    "[[:alpha:]]",
    "[a-é]",
    "\\d",
    "\\1",
    "\\u00e9",
    "*",
    "+?",
    "{2,3}",
    "|",
    "^",
    "$",
    "(?:",
    "(?i)",
    "FM",
    "TM",
    "Day",
    "dÉ",
    "Month",
    "mon",
    "YYYY",
    "Y,YYY",
    "HH24",
    "AM",
    "a.m.",
    "TH",
    "th",
    "MI",
    "S",
    "PR",
    "L",
    "G",
    "V",
    "EEEE",
    "RN",
    "g",
    "i",
    "null",
    "true",
    "1e5",
    ":",
    "2024-02-29",
    "12:30",
    "+02",
    "BC",
    "monday",
    "hex",
    "base64",
    "=",
    "\n",
];

fn random_text(random: &mut SeededRandom) -> String {
    (0..random.below(7)).map(|_| PIECES[random.below(PIECES.len() as u64) as usize]).collect()
}

#[test]
#[ignore = "slow"]
fn no_text_ends_the_process() {
    let mut random = SeededRandom::new(7);
    let is_text = |ty: &TypeId| concrete(*ty).is_text();
    let mut broken = Vec::new();
    for procedure in procedures().filter(|procedure| procedure.args.iter().any(is_text)) {
        for _ in 0..2_000 {
            let random_argument = |ty: &TypeId| {
                if is_text(ty) {
                    return Datum::text(&random_text(&mut random));
                }
                let all = extremes(concrete(*ty));
                all[random.below(all.len() as u64) as usize].clone()
            };
            let arguments: Vec<Datum> = procedure.args.iter().map(random_argument).collect();
            if let Some(call) = broken_call(procedure, &arguments) {
                broken.push(call);
                break;
            }
        }
    }
    assert!(broken.is_empty(), "{broken:#?}");
}

#[test]
fn no_modifier_ends_the_process() {
    let bounds = [i32::MIN, -1000, -1, 0, 1, 6, 7, 1000, 10_485_760, i32::MAX];
    for ty in TypeId::ALL {
        for first in bounds {
            for second in bounds {
                for modifiers in [&[][..], &[first], &[first, second], &[first, second, 1]] {
                    let Ok(typmod) = ty.pack_typmod(modifiers) else { continue };
                    let _ = ty.format(typmod);
                    for text in ["1", "-99999999999.5", "abc", "infinity", "2020-01-01"] {
                        let cx = context();
                        let _ = phantom_types::format::read_text(ty, typmod, text, &cx);
                    }
                }
            }
            let _ = ty.format(first);
        }
        let _ = ty.format(NO_TYPMOD);
    }
}

/// The extreme values of a packed type other than a vector.
fn packed(ty: TypeId) -> Vec<Datum> {
    let texts: &[&str] = match ty {
        TypeId::TSVECTOR => &["", "a b", "a:1,16383A b:16383"],
        TypeId::TSQUERY => &["", "!a", "a:* <16384> !b <16384> (a | b)"],
        TypeId::INET | TypeId::CIDR => &["0.0.0.0/0", "255.255.255.255", "::/0", "ffff::ffff"],
        TypeId::TIMETZ => &["00:00+15:59:59", "23:59:59.999999+00", "24:00-15:59:59"],
        TypeId::MACADDR => &["000000000000", "ffffffffffff"],
        TypeId::CITEXT => &["", "A", "\u{130}a"],
        TypeId::HSTORE => &["", "a=>NULL", "\"\"=>1, f1=>t"],
        TypeId::REFCURSOR => &["", "<unnamed portal 1>"],
        TypeId::JSONPATH => &["$", "strict $.a[last]", "-$[*].size() / 0 > $x", "$.keyvalue()"],
        TypeId::INT4RANGE => &["empty", "(,)", "[-2147483648,2147483647)", "[0,1)"],
        TypeId::INT4MULTIRANGE => &["{}", "{(,)}", "{[-2147483648,0),[1,2147483647)}"],
        _ if ty.is_multirange() => &["{}", "{(,)}"],
        TypeId::MONEY => &["-92233720368547758.08", "0", "92233720368547758.07"],
        TypeId::MACADDR8 => &["000000000000", "ffffffffffffffff"],
        TypeId::TID => &["(0,0)", "(4294967295,65535)"],
        TypeId::XID | TypeId::XID8 => &["0", "-1"],
        TypeId::PG_SNAPSHOT | TypeId::TXID_SNAPSHOT => &["1:1:", "1:18446744073709551615:1,5"],
        TypeId::LTREE => &["", "a.b_c.a"],
        TypeId::LQUERY => &["*{65535}", "*.!a|b%@*{,}"],
        TypeId::LTXTQUERY => &["a", "!(a | b%) & c"],
        _ if ty.is_range() => &["empty", "(,)"],
        _ => &["", "1", "xffffffffffffffff0"],
    };
    texts.iter().map(|text| read_text(ty, NO_TYPMOD, text, &context()).unwrap()).collect()
}

//! Fuzzes the input functions of all types, and the templates of dates and numbers.

use phantom_base::{Result, fuzz, sqlstate};
use phantom_functions::catalog::PROCEDURES;
use phantom_types::format::{read_binary, read_text, write_binary, write_text};
use phantom_types::{Datum, NO_TYPMOD, TypeId};

use crate::golden::context;

const TIMES: &[&str] = &[
    "2024-02-29 12:30:45.678901+05:30",
    "January 8, 99 BC 04:05 PM America/New_York",
    "19990108T040506Z",
    "J2451187 allballs",
    "1999.008 24:00:00 UTC+3",
    "Fri Jan 08 04:05:06 1999 PST",
    "-infinity",
];

/// Valid texts of each kind of type.
const SAMPLES: &[(TypeId, &[&str])] = &[
    (TypeId::DATE, TIMES),
    (TypeId::TIME, &["04:05:06.789", "04:05 PM", "040506+08"]),
    (TypeId::TIMESTAMP, TIMES),
    (TypeId::TIMESTAMPTZ, TIMES),
    (
        TypeId::INTERVAL,
        &[
            "1 year 2.5 mons -3 days 04:05:06.7 ago",
            "P1Y2M3DT4H5M6.5S",
            "P0001-02-03T04:05:06",
            "-1-2 +3 4:05",
        ],
    ),
    (TypeId::NUMERIC, &["-12345.678900", "1e10", "NaN"]),
    (TypeId::FLOAT8, &["-1.5e300", "Infinity"]),
    (TypeId::INT8, &[" -123456789 "]),
    (TypeId::BYTEA, &["\\x00ff10", "a\\000\\\\b"]),
    (TypeId::UUID, &["{a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11}"]),
    (TypeId::JSONB, &[r#"{"a": [1.5e3, null, true], "b\u00e9\ud83d\ude00": {"c": "\n"}}"#]),
    (TypeId::JSON, &[r#"[{"a": -0.1}, "\u0041"]"#]),
    (TypeId::INT4_ARRAY, &["{{1,2},{NULL,4}}", "[-1:1]={1, 2, 3}"]),
    (TypeId::TEXT_ARRAY, &[r#"[2:3][1:1]={{"a\"b"},{ c d }}"#]),
    (TypeId::VECTOR, &["[1, -2.5, 3e10]"]),
    (TypeId::HALFVEC, &["[1, -2.5, 65504]"]),
    (TypeId::SPARSEVEC, &["{1:1.5, 3:-2}/5"]),
    (TypeId::TSVECTOR, &["a:1,2B 'b c':3 d\\e"]),
    (TypeId::TSQUERY, &["!a:*B & ('b c' <2> d | e <-> f)"]),
    (TypeId::INET, &["10.1.2.3/8", "2001:db8::1.2.3.4/64"]),
    (TypeId::CIDR, &["10.1/16", "0x0a01"]),
    (TypeId::TIMETZ, &["04:05:06.789-08:30", "2003-04-12 04:05 America/New_York", "04:05 PM MSK"]),
    (TypeId::MACADDR, &["08:00:2b:01:02:03", "0800.2b01.0203"]),
    (TypeId::VARBIT, &["b101100111", "x1f"]),
    (TypeId::PG_LSN, &["16/B374D848"]),
    (TypeId::REGTYPE, &["numeric(10, 2)[]", "pg_catalog.\"int4\"", "timestamp(3) with time zone"]),
];

/// Writes a value in both formats. An error must be one for the client, not an internal one.
fn check(result: Result<Datum>) {
    match result {
        Ok(Datum::Null) => {}
        Ok(value) => {
            write_text(&value, &context().format, &mut String::new());
            write_binary(&value, &mut Vec::new());
        }
        // PostgreSQL reports this with XX000 too.
        Err(error) if error.message.starts_with("unsupported jsonb version") => {}
        Err(error) => assert_ne!(error.sqlstate, sqlstate::INTERNAL_ERROR, "{error:?}"),
    }
}

#[test]
fn fuzzed_text_is_read_or_refused() {
    let cx = context();
    for (ty, texts) in SAMPLES {
        let samples: Vec<&[u8]> = texts.iter().map(|text| text.as_bytes()).collect();
        fuzz::run(&samples, |input| {
            // `validate_utf8` refuses a zero byte before any text is read.
            let text = String::from_utf8_lossy(input).replace('\0', " ");
            check(read_text(*ty, NO_TYPMOD, &text, &cx));
        });
    }
}

#[test]
fn fuzzed_binary_values_are_read_or_refused() {
    let cx = context();
    for (ty, texts) in SAMPLES {
        let binary = |text: &&str| {
            let mut bytes = Vec::new();
            write_binary(&read_text(*ty, NO_TYPMOD, text, &cx).ok()?, &mut bytes);
            Some(bytes)
        };
        let values: Vec<Vec<u8>> = texts.iter().filter_map(binary).collect();
        let samples: Vec<&[u8]> = values.iter().map(Vec::as_slice).collect();
        fuzz::run(&samples, |input| check(read_binary(*ty, NO_TYPMOD, input, 1)));
    }
}

#[test]
fn fuzzed_templates_are_applied_or_refused() {
    // A text, and a template that reads it.
    let samples: &[&[u8]] = &[
        b"2024-02-29 11:30:45.678 PM +05:30|YYYY-MM-DD HH12:MI:SS.MS AM TZH:TZM",
        b"Thursday, 29th February 2,024 BC|FMDay, DDth FMMonth Y,YYY BC",
        b"2024 09 4 at 45000.000123|IYYY IW ID \"at\" SSSS.US",
        b"21 24 060 II 2460370|CC YY DDD RM J",
        b"-1,234.50|S9G999D00PR",
        b"1.2e+03|9.9EEEE",
    ];
    let cx = context();
    let is_templated = |name| ["to_char", "to_date", "to_timestamp", "to_number"].contains(&name);
    for procedure in PROCEDURES.iter().filter(|row| is_templated(row.name) && row.args.len() == 2) {
        let ty = procedure.args[0];
        let literal =
            ["2024-02-29 11:30", "-1234"].map(|input| read_text(ty, NO_TYPMOD, input, &cx));
        let value = literal.into_iter().flatten().next().unwrap();
        fuzz::run(samples, |input| {
            let input = String::from_utf8_lossy(input);
            let (text, template) = input.split_once('|').unwrap_or(("", &input));
            let first = if ty == TypeId::TEXT { Datum::text(text) } else { value.clone() };
            check(procedure.call(&[first, Datum::text(template)], &cx));
        });
    }
}

//! Keys: bytes that sort as the values do.
//!
//! A key is the concatenation of its columns. Each column's encoding is self-delimiting and
//! prefix-free, so that bytes compare as the tuples of values do. Values that are equal have the
//! same bytes: integers of all widths, numerics of all display scales, -0 and 0. The row keeps the
//! exact value. NULL is `FF`, after everything. `comparison` lists the two types that break these rules.
//!
//! ```text
//! integer, oid,   80+n or 7F-n | n bytes, big endian     the last n of two's complement, as few as
//! date, time,                                            tell the value; the second for negatives
//! timestamp[tz]
//! interval        01 | 16 bytes, big endian              its microseconds, with months of 30 days, sign
//!                                                        bit turned
//! bool            00 | 01
//! "char"          01 | 1 byte
//! float4, float8  01 | 8 bytes                           sign bit turned; all bits if negative
//! uuid            01 | 16 bytes
//! pg_lsn          as the integer that is 2^63 less
//! bytea           01 | bytes, FF behind each 00 | 00 00
//! text            bytes | 00                             UTF-8 holds no 00 and no FF; without the
//!                                                        blanks at the end of a character(n)
//! array           01 | element's key .. | 00 | dimensions u8 | length .. | lower bound .., as integers
//!                                                        an oidvector has its length first, as an integer
//! vector          01 | 4 bytes, as of a float, for each element | 00
//! jsonb           01 [], 02 null, 03 bytea's, 04 numeric's, 05 bool's, 06 count | elements,
//!                 07 count | name as bytea's | value ..
//! numeric         01 -Infinity, 02 negative, 03 zero, 04 positive, 05 Infinity, 06 NaN
//!                 02, 04: exponent as integer | d+1 .. | 00    0.d d d * 100^exponent; base-100
//!                         digits; in 02 each byte of these is turned over
//! ```
//!
//! Keys carry no version byte: a table's descriptor records `FORMAT`.

use phantom_base::{Error, Result, sqlstate};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::json::{Json, View};
use crate::value::datum::unpadded;
use crate::{Array, Column, Datum, Numeric, Selection, TypeId, ValueRef};

/// The version of this format, for descriptors.
pub const FORMAT: u8 = 1;

/// The maximum length of a key, in bytes.
pub const KEY_BYTES_MAX: usize = 8 * 1024;

/// A byte with which no column begins.
pub const NO_COLUMN: u8 = 0xFE;

const NULL: u8 = 0xFF;
const TEXT_END: u8 = 0x00;
const FLOAT: u8 = 0x01;
const UUID: u8 = 0x01;
const INTERVAL: u8 = 0x01;
const CHAR: u8 = 0x01;
const BYTES: u8 = 0x01;
const ELEMENT: u8 = 0x01;
const ELEMENTS_END: u8 = 0x00;
const BYTES_ZERO: [u8; 2] = [0x00, 0xFF];
const BYTES_END: [u8; 2] = [0x00, 0x00];
const FLOAT_SIGN: u64 = 1 << 63;
const NUMERIC_NEGATIVE_INFINITY: u8 = 0x01;
const NUMERIC_NEGATIVE: u8 = 0x02;
const NUMERIC_ZERO: u8 = 0x03;
const NUMERIC_POSITIVE: u8 = 0x04;
const NUMERIC_INFINITY: u8 = 0x05;
const NUMERIC_NAN: u8 = 0x06;
const INTEGER_POSITIVE: u8 = 0x80;
const INTEGER_NEGATIVE: u8 = 0x7F;

/// Appends the columns of a key. Fails with 54000 when all of `out` becomes longer than 8 KiB.
pub fn encode<'a>(columns: impl IntoIterator<Item = &'a Datum>, out: &mut Vec<u8>) -> Result<()> {
    for datum in columns {
        encode_column(datum, out);
    }
    if out.len() > KEY_BYTES_MAX {
        return Err(Error::new(
            sqlstate::PROGRAM_LIMIT_EXCEEDED,
            format!("key of {} bytes is longer than {KEY_BYTES_MAX} bytes", out.len()),
        )
        .with_hint("Values of a key are stored twice; use shorter ones, or a hash of them."));
    }
    Ok(())
}

/// The key to look these values up by; `None` if it exceeds the key size limit, so no row can
/// match.
pub fn lookup<'a>(columns: impl IntoIterator<Item = &'a Datum>) -> Option<Vec<u8>> {
    let mut key = Vec::new();
    for datum in columns {
        encode_column(datum, &mut key);
    }
    (key.len() <= KEY_BYTES_MAX).then_some(key)
}

/// Appends one column, whatever its length.
pub fn encode_column<'a>(value: impl Into<ValueRef<'a>>, out: &mut Vec<u8>) {
    match value.into() {
        ValueRef::Null => out.push(NULL),
        ValueRef::Bool(value) => out.push(u8::from(value)),
        ValueRef::Int2(value) => encode_integer(value.into(), out),
        ValueRef::Int4(value) | ValueRef::Date(value) => encode_integer(value.into(), out),
        ValueRef::Int8(value)
        | ValueRef::TimestampTz(value)
        | ValueRef::Time(value)
        | ValueRef::Timestamp(value) => encode_integer(value, out),
        ValueRef::Oid(value) | ValueRef::Registered(_, value) => {
            encode_integer(value.into(), out);
        }
        ValueRef::Json(text) => encode_bytes(text.as_bytes(), out),
        ValueRef::Jsonb(bytes) => encode_json(Json::new(bytes), out),
        ValueRef::Interval(value) => {
            out.push(INTERVAL);
            out.extend_from_slice(&(value.span() ^ i128::MIN).to_be_bytes());
        }
        ValueRef::Char(value) => out.extend_from_slice(&[CHAR, value]),
        ValueRef::Padded(text) => {
            out.extend_from_slice(unpadded(text).as_bytes());
            out.push(TEXT_END);
        }
        ValueRef::Float4(value) => encode_float(value.into(), out),
        ValueRef::Float8(value) => encode_float(value, out),
        ValueRef::Lsn(value) => encode_integer(i64::MIN.wrapping_add_unsigned(value), out),
        ValueRef::Uuid(value) => {
            out.push(UUID);
            out.extend_from_slice(&value);
        }
        ValueRef::Packed(ty, bytes) => encode_bytes(&sort_key(ty, bytes), out),
        ValueRef::Bytes(bytes) => encode_bytes(bytes, out),
        ValueRef::Text(text) => {
            debug_assert!(!text.contains('\0'), "text has no NUL");
            out.extend_from_slice(text.as_bytes());
            out.push(TEXT_END);
        }
        ValueRef::Numeric(value) => encode_numeric(value, out),
        ValueRef::Array(array) => {
            encode_array(array, |element, out| encode_column(element, out), out);
        }
        ValueRef::Vector(vector) => encode_vector(vector, out),
    }
}

/// A hash of the value's key: equal values hash equal. NULL hashes too.
pub fn hash<'a>(value: impl Into<ValueRef<'a>>) -> u64 {
    hash_with_seed(value, 0, &mut Vec::with_capacity(16))
}

/// The hash of an encoded column; equal to `hash` of its value. Stored rows are placed by it, so it must
/// never change.
pub fn hash_encoded(column: &[u8]) -> u64 {
    xxh3_64_with_seed(column, 0)
}

/// Whether an encoded column is NULL.
pub fn is_null(column: &[u8]) -> bool {
    column == [NULL]
}

/// The length of the column of type `ty` at the start of `key`; `None` if no whole column is there.
pub fn column_len(ty: TypeId, key: &[u8]) -> Option<usize> {
    let len = match ty {
        _ if *key.first()? == NULL => 1,
        TypeId::BOOL => 1,
        TypeId::CHAR => 2,
        TypeId::FLOAT4 | TypeId::FLOAT8 => 9,
        TypeId::UUID | TypeId::INTERVAL => 17,
        TypeId::BYTEA | TypeId::JSON => bytes_len(key)?,
        _ if ty.is_packed() => bytes_len(key)?,
        TypeId::NUMERIC => numeric_len(key)?,
        // Each element takes five bytes: `ELEMENT` and the bits of its float.
        TypeId::VECTOR => key.iter().step_by(5).position(|byte| *byte == ELEMENTS_END)? * 5 + 1,
        // No stored key is longer than the limit, and truncating to it bounds the recursion.
        TypeId::JSONB => json_len(&key[..key.len().min(KEY_BYTES_MAX)])?,
        _ if ty.is_text() || ty == TypeId::BPCHAR => len_through(TEXT_END, key)?,
        _ if ty.is_row() => bytes_len(key)?,
        _ if ty.is_array() => array_len(ty, key)?,
        _ => integer_len(key)?,
    };
    (len <= key.len()).then_some(len)
}

fn len_through(end: u8, key: &[u8]) -> Option<usize> {
    Some(key.iter().position(|byte| *byte == end)? + 1)
}

fn integer_len(key: &[u8]) -> Option<usize> {
    let header = *key.first()?;
    let len =
        header.checked_sub(INTEGER_POSITIVE).or_else(|| INTEGER_NEGATIVE.checked_sub(header))?;
    (len <= 8).then_some(1 + usize::from(len))
}

fn bytes_len(key: &[u8]) -> Option<usize> {
    // A zero of the value is followed by FF, so the first two zeros in a row are the end.
    Some(key.windows(2).position(|pair| pair == BYTES_END)? + 2)
}

fn numeric_len(key: &[u8]) -> Option<usize> {
    let end = match *key.first()? {
        NUMERIC_POSITIVE => TEXT_END,
        NUMERIC_NEGATIVE => !TEXT_END,
        _ => return Some(1),
    };
    // An inverted integer header encodes the same length.
    let digits = 1 + integer_len(key.get(1..)?)?;
    Some(digits + len_through(end, key.get(digits..)?)?)
}

fn array_len(ty: TypeId, key: &[u8]) -> Option<usize> {
    let element = ty.element()?;
    let mut len = if ty == TypeId::OIDVECTOR { integer_len(key)? } else { 0 };
    while *key.get(len)? == ELEMENT {
        len += 1 + column_len(element, key.get(len + 1..)?)?;
    }
    let dimensions = usize::from(*key.get(len + 1)?);
    (0..2 * dimensions).try_fold(len + 2, |len, _| Some(len + integer_len(key.get(len..)?)?))
}

fn json_len(key: &[u8]) -> Option<usize> {
    let (&kind, rest) = key.split_first()?;
    // The numbers are the tags that `encode_json` writes.
    let len = match kind {
        1 | 2 => 0,
        3 => bytes_len(rest)?,
        4 => numeric_len(rest)?,
        5 => 1,
        6 | 7 => {
            let mut len = integer_len(rest)?;
            let count = rest.get(1..len)?.iter().fold(0, |sum, byte| sum << 8 | u64::from(*byte));
            for _ in 0..count {
                if kind == 7 {
                    len += bytes_len(rest.get(len..)?)?;
                }
                len += json_len(rest.get(len..)?)?;
            }
            len
        }
        _ => return None,
    };
    Some(1 + len)
}

/// Hashes the value's key with the previous hash as `seed`. `bytes` is an empty scratch buffer.
fn hash_with_seed<'a>(value: impl Into<ValueRef<'a>>, seed: u64, bytes: &mut Vec<u8>) -> u64 {
    encode_column(value, bytes);
    xxh3_64_with_seed(bytes, seed)
}

/// The first key after all that begin with `prefix`; `None` if there is none.
pub fn after_prefix(prefix: &[u8]) -> Option<Vec<u8>> {
    let kept = prefix.iter().rposition(|&byte| byte != 0xFF)?;
    let mut out = prefix[..=kept].to_vec();
    out[kept] += 1;
    Some(out)
}

fn encode_integer(value: i64, out: &mut Vec<u8>) {
    // -1 has no bytes of magnitude, as 0 has none: the header tells them apart.
    let magnitude = if value < 0 { !value } else { value } as u64;
    let len = (64 - magnitude.leading_zeros()).div_ceil(8) as usize;
    out.push(if value < 0 { INTEGER_NEGATIVE - len as u8 } else { INTEGER_POSITIVE + len as u8 });
    out.extend_from_slice(&value.to_be_bytes()[8 - len..]);
}

fn encode_vector(vector: &[f32], out: &mut Vec<u8>) {
    for value in vector {
        // Adding 0 turns -0 into 0.
        let bits = (value + 0.0).to_bits();
        out.push(ELEMENT);
        out.extend_from_slice(&if *value < 0.0 { !bits } else { bits | 1 << 31 }.to_be_bytes());
    }
    out.push(ELEMENTS_END);
}

/// Appends a `bytea`.
pub fn encode_bytes(bytes: &[u8], out: &mut Vec<u8>) {
    out.push(BYTES);
    let mut parts = bytes.split(|&byte| byte == 0);
    out.extend_from_slice(parts.next().unwrap_or_default());
    for part in parts {
        out.extend_from_slice(&BYTES_ZERO);
        out.extend_from_slice(part);
    }
    out.extend_from_slice(&BYTES_END);
}

pub(super) fn encode_array(
    array: &Array,
    encode_element: fn(ValueRef<'_>, &mut Vec<u8>),
    out: &mut Vec<u8>,
) {
    if array.ty() == TypeId::OIDVECTOR {
        encode_integer(array.len() as i64, out);
    }
    for row in 0..array.len() {
        out.push(ELEMENT);
        encode_element(array.elements().value(row), out);
    }
    out.push(ELEMENTS_END);
    out.push(array.dimensions().len() as u8);
    array.dimensions().iter().for_each(|dimension| encode_integer(dimension.length.into(), out));
    array.dimensions().iter().for_each(|dimension| encode_integer(dimension.lower.into(), out));
}

/// Encodes `jsonb` to sort as `Json::compare` does: by kind, and containers by length first.
fn encode_json(json: Json<'_>, out: &mut Vec<u8>) {
    match json.view() {
        View::Array(items) if items.is_empty() => out.push(1),
        View::Null => out.push(2),
        View::String(text) => {
            out.push(3);
            encode_bytes(text.as_bytes(), out);
        }
        View::Number(value) => {
            out.push(4);
            encode_numeric(&value, out);
        }
        View::Bool(value) => out.extend_from_slice(&[5, value.into()]),
        View::Array(items) => {
            out.push(6);
            encode_integer(items.len() as i64, out);
            items.iter().for_each(|item| encode_json(item, out));
        }
        View::Object(members) => {
            out.push(7);
            encode_integer(members.len() as i64, out);
            for (name, value) in members.iter() {
                encode_bytes(name.as_bytes(), out);
                encode_json(value, out);
            }
        }
    }
}

/// Equal `real` and `double precision` values have the same key.
fn encode_float(value: f64, out: &mut Vec<u8>) {
    out.push(FLOAT);
    out.extend_from_slice(&ordered_float_bits(value).to_be_bytes());
}

fn ordered_float_bits(value: f64) -> u64 {
    // Adding 0 turns -0 into 0; there is one NaN, the positive quiet one, above Infinity.
    let bits = if value.is_nan() { f64::NAN.to_bits() } else { (value + 0.0).to_bits() };
    if bits & FLOAT_SIGN == 0 { bits | FLOAT_SIGN } else { !bits }
}

fn encode_numeric(value: &Numeric, out: &mut Vec<u8>) {
    let Some((digits, exponent)) = value.significant_digits() else {
        out.push(match value.signum() {
            0 => NUMERIC_NAN,
            1 => NUMERIC_INFINITY,
            _ => NUMERIC_NEGATIVE_INFINITY,
        });
        return;
    };
    if digits.is_empty() {
        out.push(NUMERIC_ZERO);
        return;
    }
    let negative = value.signum() < 0;
    out.push(if negative { NUMERIC_NEGATIVE } else { NUMERIC_POSITIVE });
    let start = out.len();
    // An odd exponent of ten puts a zero before the first digit.
    let pairs_exponent = exponent.div_euclid(2) + exponent.rem_euclid(2);
    encode_integer(pairs_exponent.into(), out);
    let lead = (exponent.rem_euclid(2) == 1).then_some(0);
    let mut digits = lead.into_iter().chain(digits);
    while let Some(tens) = digits.next() {
        out.push(tens * 10 + digits.next().unwrap_or(0) + 1);
    }
    out.push(TEXT_END);
    if negative {
        for byte in &mut out[start..] {
            *byte = !*byte;
        }
    }
}

impl Datum {
    /// A hash that equal values share, whatever their width or display scale. It is the same in
    /// every process and version, because the slots of distributed tables depend on it.
    pub fn hash(&self) -> u64 {
        hash(self)
    }
}

impl Column {
    /// Mixes each selected row into its entry of `hashes`. Starting from 0, one column gives
    /// `Datum::hash`, and several columns in turn hash as a tuple. Equal values, including NULLs,
    /// hash equally.
    pub fn hash_rows(&self, selection: Selection<'_>, hashes: &mut [u64]) {
        assert_eq!(hashes.len(), self.len(), "a hash for each row");
        let mut bytes = Vec::with_capacity(32);
        for row in selection.iter() {
            bytes.clear();
            hashes[row] = hash_with_seed(self.value(row), hashes[row], &mut bytes);
        }
    }
}

/// The bytes that stand for a packed value in a key. For most types, they are the packed bytes.
pub(super) fn sort_key(ty: TypeId, bytes: &[u8]) -> std::borrow::Cow<'_, [u8]> {
    let mut key = Vec::new();
    if ty.is_row() {
        for (_, value) in crate::record::unpack(bytes) {
            encode_column(&value, &mut key);
        }
    } else if ty.is_range() || ty.is_multirange() {
        for cut in crate::format::multirange::unpack(ty, bytes).iter().flatten() {
            key.push(cut.rank());
            encode_column(&cut.value, &mut key);
            key.push(cut.is_after.into());
        }
    } else if let Some(sort_key) = crate::format::packed::forms(ty).sort_key {
        key = sort_key(bytes);
    } else {
        return bytes.into();
    }
    key.into()
}

/// The integer at the start of a key.
pub fn leading_integer(key: &[u8]) -> Option<i64> {
    let bytes = key.get(1..integer_len(key)?)?;
    let sign = -i64::from(*key.first()? < INTEGER_POSITIVE);
    Some(bytes.iter().fold(sign, |value, byte| value << 8 | i64::from(*byte)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(datum: &Datum) -> Vec<u8> {
        let mut out = Vec::new();
        encode_column(datum, &mut out);
        out
    }

    fn assert_ordered(values: &[Datum]) {
        for a in values {
            assert_ne!(key(a)[0], NO_COLUMN, "{a:?}");
            for b in values {
                assert_eq!(key(a).cmp(&key(b)), a.compare(b), "{a:?} and {b:?}");
                let prefix = key(a) != key(b) && key(b).starts_with(&key(a));
                assert!(!prefix, "{a:?} begins {b:?}");
            }
        }
    }

    #[test]
    fn keys_of_integers_sort_as_integers_of_any_width() {
        let mut values = vec![Datum::Null, Datum::Int2(5), Datum::Int4(5), Datum::Int4(-300)];
        for shift in 0..63 {
            let power = 1_i64 << shift;
            for value in [power - 1, power, power + 1, -power - 1, -power, 1 - power] {
                values.push(Datum::Int8(value));
            }
        }
        values.extend([i64::MIN, i64::MAX].map(Datum::Int8));
        assert_ordered(&values);
    }

    #[test]
    fn keys_of_numerics_ignore_the_display_scale() {
        let texts = [
            "-Infinity",
            "-1e100",
            "-100.01",
            "-100",
            "-99.99",
            "-10",
            "-1",
            "-0.5",
            "-0.05",
            "-1e-30",
            "0",
            "0.000",
            "1e-200",
            "0.05",
            "0.10",
            "0.1",
            "0.11",
            "1",
            "1.00",
            "1.5",
            "9.99",
            "10",
            "99",
            "100",
            "100.001",
            "12345678901234567890.5",
            "1e60",
            "1e61",
            "Infinity",
            "NaN",
        ];
        let values: Vec<Datum> =
            texts.map(|text| Datum::Numeric(Numeric::parse(text).unwrap())).into();
        assert_ordered(&values);
    }

    #[test]
    fn keys_of_texts_and_floats_sort_as_values() {
        assert_ordered(&["", "a", "a\u{1}", "ab", "b", "\u{e9}", "\u{10ffff}"].map(Datum::text));
        let floats = [f64::NEG_INFINITY, -1e300, -1.0, -0.0, 0.0, 1e-300, 1.0, f64::INFINITY];
        assert_ordered(&floats.map(Datum::Float8));
        assert_ordered(&[Datum::Float8(f64::NAN), Datum::Float8(f64::INFINITY), Datum::Null]);
        let bytes = [
            &b""[..],
            b"\0",
            b"\0\0",
            b"\0\x01",
            b"\x01",
            b"a",
            b"a\0",
            b"a\xff",
            b"\xff",
            b"\xff\0",
        ];
        let mut bytes = bytes.map(|bytes| Datum::Bytes(bytes.into())).to_vec();
        bytes.push(Datum::Null);
        assert_ordered(&bytes);
        assert_ordered(&[Datum::Uuid([0; 16]), Datum::Uuid([0xFF; 16]), Datum::Null]);
        assert_ordered(&[Datum::Bool(false), Datum::Bool(true), Datum::Null]);
    }

    #[test]
    fn a_key_beyond_the_limit_is_refused() {
        let long = Datum::text(&"x".repeat(KEY_BYTES_MAX));
        let error = encode([&long], &mut Vec::new()).unwrap_err();
        assert_eq!(error.sqlstate, sqlstate::PROGRAM_LIMIT_EXCEEDED);
    }

    #[test]
    fn the_end_of_a_prefix_lies_after_all_that_begin_with_it() {
        assert_eq!(after_prefix(b"ab"), Some(b"ac".to_vec()));
        assert_eq!(after_prefix(b"a\xFF\xFF"), Some(b"b".to_vec()));
        assert_eq!(after_prefix(b"\xFF"), None);
    }
}

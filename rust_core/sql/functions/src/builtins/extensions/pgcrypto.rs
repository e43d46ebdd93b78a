//! `digest`, `hmac` and `gen_random_bytes`.

use phantom_base::{Error, Result, SqlState, sqlstate};
use phantom_types::Datum;

use super::fill_random;
use crate::Kernel;
use crate::builtins::definition::{Function, function};
use crate::builtins::digest::Algorithm;

/// pgcrypto's limit on `gen_random_bytes`, and the code of its error.
const RANDOM_BYTES_MAX: usize = 1_024;
const EXTERNAL_ROUTINE_INVOCATION_EXCEPTION: SqlState = SqlState(*b"39000");

fn bytes_of(value: &Datum) -> &[u8] {
    match value {
        Datum::Text(text) => text.as_bytes(),
        Datum::Bytes(bytes) => bytes,
        other => unreachable!("{other:?} is neither text nor bytes"),
    }
}

fn algorithm(name: &Datum) -> Result<Algorithm> {
    let name = String::from_utf8_lossy(bytes_of(name));
    Algorithm::named(&name.to_ascii_lowercase()).ok_or_else(|| {
        let message = format!("Cannot use \"{name}\": No such hash algorithm");
        Error::new(sqlstate::INVALID_PARAMETER_VALUE, message)
            .with_hint("Available algorithms: md5, sha1, sha224, sha256, sha384, sha512.")
    })
}

const DIGEST: Kernel = Kernel::scalar(|arguments, _| {
    Ok(Datum::Bytes(algorithm(&arguments[1])?.digest(&[bytes_of(&arguments[0])]).into()))
});

/// RFC 2104.
const HMAC: Kernel = Kernel::scalar(|arguments, _| {
    let (data, key, hash) =
        (bytes_of(&arguments[0]), bytes_of(&arguments[1]), algorithm(&arguments[2])?);
    let mut key = if key.len() > hash.block_bytes() { hash.digest(&[key]) } else { key.to_vec() };
    key.resize(hash.block_bytes(), 0);
    let padded = |pad: u8| key.iter().map(|byte| byte ^ pad).collect::<Vec<u8>>();
    let inner = hash.digest(&[&padded(0x36), data]);
    Ok(Datum::Bytes(hash.digest(&[&padded(0x5C), &inner]).into()))
});

const GEN_RANDOM_BYTES: Kernel = Kernel::scalar(|arguments, cx| {
    let length = arguments[0].as_i64().and_then(|length| usize::try_from(length).ok());
    let Some(length) = length.filter(|length| (1..=RANDOM_BYTES_MAX).contains(length)) else {
        return Err(Error::new(EXTERNAL_ROUTINE_INVOCATION_EXCEPTION, "Length not in range"));
    };
    let mut bytes = vec![0; length];
    fill_random(&mut bytes, cx);
    Ok(Datum::Bytes(bytes.into()))
});

#[rustfmt::skip] // A line a function.
pub(crate) const FUNCTIONS: &[Function] = &[
    function("digest(text, text) -> bytea", DIGEST).extension_oid(9570),
    function("digest(bytea, text) -> bytea", DIGEST).extension_oid(9571),
    function("hmac(text, text, text) -> bytea", HMAC).extension_oid(9572),
    function("hmac(bytea, bytea, text) -> bytea", HMAC).extension_oid(9573),
    function("gen_random_bytes(int4) -> bytea volatile", GEN_RANDOM_BYTES).extension_oid(9574),
];

//! pgcrypto's `crypt` and `gen_salt`, with bcrypt.

use base64ct::{Base64Bcrypt, Encoding};
use phantom_base::{Error, Result, sqlstate};
use phantom_types::{Datum, EvalContext};

use super::fill_random;
use crate::Kernel;
use crate::builtins::definition::{Function, function};
use crate::builtins::lanes::{Int4, Kind, Text};

const PREFIX: &str = "$2a$";
const COSTS: std::ops::RangeInclusive<i32> = 4..=31;
const COST_DEFAULT: i32 = 6;
/// A hash cannot be cancelled, and takes seconds at this cost.
const COST_MAX: i32 = 16;
/// The time of one of the 2^cost rounds, in steps of the meter.
const ROUND_STEPS: usize = 60_000;
const PASSWORD_BYTES_MAX: usize = 72;

fn invalid(message: &str) -> Error {
    Error::new(sqlstate::INVALID_PARAMETER_VALUE, message)
}

fn setting(cost: i32, salt: [u8; 16]) -> String {
    format!("{PREFIX}{cost:02}${}", Base64Bcrypt::encode_string(&salt))
}

/// Reads `06$` and the 22 digits of a salt.
fn read_setting(text: &str) -> Option<(i32, [u8; 16])> {
    let (cost, salt) = text.split_once('$').filter(|(cost, _)| cost.len() == 2)?;
    // The last digit has spare bits, which need not be zero.
    let salt = Base64Bcrypt::decode_vec(&format!("{}..", salt.get(..22)?)).ok()?;
    Some((cost.parse().ok().filter(|rounds| COSTS.contains(rounds))?, *salt.first_chunk()?))
}

fn crypt(password: &str, given: &str, cx: &EvalContext) -> Result<Datum> {
    let rest = given.strip_prefix(PREFIX);
    if rest.is_none() && given.len() >= 2 {
        return Err(Error::unsupported("crypt with a salt other than that of gen_salt('bf')"));
    }
    let (cost, salt) = rest.and_then(read_setting).ok_or_else(|| invalid("invalid salt"))?;
    if cost > COST_MAX {
        return Err(Error::new(
            sqlstate::PROGRAM_LIMIT_EXCEEDED,
            format!("the cost of crypt can be at most {COST_MAX}"),
        ));
    }
    cx.meter.spend(ROUND_STEPS << cost)?;
    let key: Vec<u8> = password.bytes().chain([0]).take(PASSWORD_BYTES_MAX).collect();
    let [hash @ .., _] = bcrypt::bcrypt(cost as u32, salt, &key);
    Ok(Text::datum(setting(cost, salt) + &Base64Bcrypt::encode_string(&hash)))
}

kernels! {
    CRYPT = |arguments, cx| crypt(Text::of(&arguments[0]), Text::of(&arguments[1]), cx);
    GEN_SALT = |arguments, cx| {
        let cost = arguments.get(1).map(Int4::of).filter(|cost| *cost != 0).unwrap_or(COST_DEFAULT);
        match Text::of(&arguments[0]).to_ascii_lowercase().as_str() {
            "bf" if COSTS.contains(&cost) => {
                let mut salt = [0; 16];
                fill_random(&mut salt, cx);
                Ok(Text::datum(setting(cost, salt)))
            }
            "bf" => Err(invalid("gen_salt: Incorrect number of rounds")),
            name @ ("des" | "xdes" | "md5") => Err(Error::unsupported(format!("gen_salt('{name}')")).with_hint("Use gen_salt('bf').")),
            _ => Err(invalid("gen_salt: Unknown salt algorithm")),
        }
    };
}

#[rustfmt::skip] // A line a function.
pub(crate) const FUNCTIONS: &[Function] = &[
    function("crypt(text, text) -> text", CRYPT).extension_oid(9672),
    function("gen_salt(text) -> text volatile", GEN_SALT).extension_oid(9673),
    function("gen_salt(text, int4) -> text volatile", GEN_SALT).extension_oid(9674),
];

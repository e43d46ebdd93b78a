//! Unicode normalization: `normalize(text, form)` and `text IS form NORMALIZED`.

use phantom_base::{Error, Result, sqlstate};
use phantom_types::{Datum, EvalContext};
use unicode_normalization::UnicodeNormalization;

use super::definition::{Function, function};
use crate::Kernel;
use crate::kernel::GROWN_BYTES;

/// The characters of the first argument in the form that the second names, by default NFC.
fn normalized(arguments: &[Datum]) -> Result<Box<dyn Iterator<Item = char> + '_>> {
    let text = arguments[0].as_str().unwrap_or_default();
    let form = arguments.get(1).and_then(Datum::as_str).unwrap_or("NFC");
    Ok(match form.to_ascii_uppercase().as_str() {
        "NFC" => Box::new(text.nfc()),
        "NFD" => Box::new(text.nfd()),
        "NFKC" => Box::new(text.nfkc()),
        "NFKD" => Box::new(text.nfkd()),
        _ => {
            let message = format!("invalid normalization form: {form}");
            return Err(Error::new(sqlstate::INVALID_PARAMETER_VALUE, message));
        }
    })
}

/// A text can grow elevenfold, so its growth is charged as it happens.
fn normalize(arguments: &[Datum], cx: &EvalContext) -> Result<Datum> {
    let (mut text, mut charged) = (String::new(), 0);
    for letter in normalized(arguments)? {
        text.push(letter);
        if text.len() - charged >= GROWN_BYTES {
            cx.meter.grow(text.len() - charged)?;
            charged = text.len();
        }
    }
    Ok(Datum::text(&text))
}

const NORMALIZE: Kernel = Kernel::scalar(normalize);
const IS_NORMALIZED: Kernel = Kernel::scalar(|arguments, _| {
    Ok(Datum::Bool(normalized(arguments)?.eq(arguments[0].as_str().unwrap_or_default().chars())))
});

#[rustfmt::skip] // A line a function.
pub(crate) const FUNCTIONS: &[Function] = &[
    function("normalize(text, text)", NORMALIZE),
    function("is_normalized(text, text)", IS_NORMALIZED),
    // Released nodes call these two overloads, which lack the parameter with a default.
    function("normalize(text) -> text", NORMALIZE).oid(9723),
    function("is_normalized(text) -> bool", IS_NORMALIZED).oid(9724),
];

//! The casts and searches of `citext`. The binder turns its patterns into those of `text` that ignore case.

use phantom_text::characters::{lower, upper};
use phantom_types::packed::text_of;
use phantom_types::{Datum, TypeId, format};

use crate::Kernel;
use crate::builtins::definition::{Function, function};
use crate::builtins::format::TRANSLATE as TRANSLATE_TEXT;
use crate::builtins::lanes::{Int4, Kind, Text};
use crate::builtins::packed;

/// Splits a text at a separator, ignoring case. Case folding keeps the number of characters, so the parts can
/// be cut from the original text.
fn split(text: &Datum, separator: &Datum) -> Vec<String> {
    let (mut letters, separator) = (text_of(text).chars(), lower(text_of(separator)));
    let skipped = separator.chars().count();
    let original = |part: &str| {
        let part = letters.by_ref().take(part.chars().count()).collect();
        letters.by_ref().take(skipped).for_each(drop);
        part
    };
    lower(text_of(text)).split(&separator).map(original).collect()
}

kernels! {
    OF_VALUE = |arguments, cx| {
        let mut text = String::new();
        match &arguments[0] {
            Datum::Bool(value) => text = value.to_string(),
            Datum::Padded(padded) => text += padded.trim_end_matches(' '),
            other => format::write_text(other, &cx.format, &mut text),
        }
        Ok(Datum::packed(TypeId::CITEXT, text.into_bytes()))
    };
    TO_TEXT = |arguments, _| Ok(Datum::text(text_of(&arguments[0])));
    STRPOS = |arguments, _| {
        let text = lower(text_of(&arguments[0]));
        Ok(Datum::Int4(text.find(&lower(text_of(&arguments[1]))).map_or(0, |at| text[..at].chars().count() as i32 + 1)))
    };
    REPLACE = |arguments, cx| {
        let (parts, new) = (split(&arguments[0], &arguments[1]), text_of(&arguments[2]));
        cx.meter.afford(parts.len().saturating_mul(new.len()))?;
        Ok(Datum::text(&parts.join(new)))
    };
    SPLIT_PART = |arguments, _| {
        let at = usize::try_from(Int4::of(&arguments[2])).ok().and_then(|number| number.checked_sub(1));
        let mut parts = split(&arguments[0], &arguments[1]);
        parts.retain(|part| !part.is_empty() || !text_of(&arguments[1]).is_empty());
        Ok(at.and_then(|at| parts.get(at)).map_or(Datum::Null, |part| Datum::text(part)))
    };
    TRANSLATE = |arguments, cx| [lower, upper].iter().try_fold(Datum::text(text_of(&arguments[0])), |text, fold| {
        TRANSLATE_TEXT.call((true, TypeId::TEXT), &[text, Text::datum(fold(text_of(&arguments[1]))), arguments[2].clone()], cx)
    });
}

#[rustfmt::skip] // A line a function.
pub(crate) const FUNCTIONS: &[Function] = &[
    function("citext_eq(citext, citext) -> bool", packed::EQ).extension_oid(9610),
    function("citext_ne(citext, citext) -> bool", packed::NE).extension_oid(9611),
    function("citext_lt(citext, citext) -> bool", packed::LT).extension_oid(9612),
    function("citext_le(citext, citext) -> bool", packed::LE).extension_oid(9613),
    function("citext_gt(citext, citext) -> bool", packed::GT).extension_oid(9614),
    function("citext_ge(citext, citext) -> bool", packed::GE).extension_oid(9615),
    function("citext_cmp(citext, citext) -> int4", packed::CMP).extension_oid(9616),
    function("strpos(citext, citext) -> int4", STRPOS).extension_oid(9617).collated("string comparison"),
    function("replace(citext, citext, citext) -> text", REPLACE).extension_oid(9618).collated("string comparison"),
    function("split_part(citext, citext, int4) -> text", SPLIT_PART).extension_oid(9619).collated("string comparison"),
    function("translate(citext, citext, text) -> text", TRANSLATE).extension_oid(9620),
    function("(text) -> citext", OF_VALUE).extension_oid(9621),
    function("(bpchar) -> citext", OF_VALUE).extension_oid(9622),
    function("(bool) -> citext", OF_VALUE).extension_oid(9623),
    function("(citext) -> text", TO_TEXT).extension_oid(9624),
];

//! The names and numbers of PostgreSQL's character encodings.

use phantom_types::Datum;

use crate::Kernel;
use crate::builtins::definition::{Function, function};
use crate::builtins::lanes::{Int4, Kind, Text};

/// The encodings, indexed by number. Each has its name, the maximum bytes of a character, and its aliases.
const ENCODINGS: [(&str, i32, &str); 42] = [
    ("SQL_ASCII", 1, ""),
    ("EUC_JP", 3, ""),
    ("EUC_CN", 3, ""),
    ("EUC_KR", 3, ""),
    ("EUC_TW", 4, ""),
    ("EUC_JIS_2004", 3, ""),
    ("UTF8", 4, "unicode"),
    ("MULE_INTERNAL", 4, ""),
    ("LATIN1", 1, "iso88591"),
    ("LATIN2", 1, "iso88592"),
    ("LATIN3", 1, "iso88593"),
    ("LATIN4", 1, "iso88594"),
    ("LATIN5", 1, "iso88599"),
    ("LATIN6", 1, "iso885910"),
    ("LATIN7", 1, "iso885913"),
    ("LATIN8", 1, "iso885914"),
    ("LATIN9", 1, "iso885915"),
    ("LATIN10", 1, "iso885916"),
    ("WIN1256", 1, ""),
    ("WIN1258", 1, "abc tcvn tcvn5712 vscii"),
    ("WIN866", 1, "alt"),
    ("WIN874", 1, ""),
    ("KOI8R", 1, "koi8"),
    ("WIN1251", 1, "win"),
    ("WIN1252", 1, ""),
    ("ISO_8859_5", 1, ""),
    ("ISO_8859_6", 1, ""),
    ("ISO_8859_7", 1, ""),
    ("ISO_8859_8", 1, ""),
    ("WIN1250", 1, ""),
    ("WIN1253", 1, ""),
    ("WIN1254", 1, ""),
    ("WIN1255", 1, ""),
    ("WIN1257", 1, ""),
    ("KOI8U", 1, ""),
    ("SJIS", 2, "mskanji shiftjis win932"),
    ("BIG5", 2, "win950"),
    ("GBK", 2, "win936"),
    ("UHC", 2, "win949"),
    ("GB18030", 4, ""),
    ("JOHAB", 3, ""),
    ("SHIFT_JIS_2004", 2, ""),
];

fn numbered(number: &Datum) -> Option<(&'static str, i32, &'static str)> {
    ENCODINGS.get(usize::try_from(Int4::of(number)).ok()?).copied()
}

/// A name without its case and punctuation.
fn plain(name: &str) -> String {
    name.to_ascii_lowercase().replace(|character: char| !character.is_ascii_alphanumeric(), "")
}

pub(super) const NAME: Kernel = Kernel::scalar(|arguments, _| {
    Ok(Datum::text(numbered(&arguments[0]).map_or("", |(name, ..)| name)))
});
const MAX_LENGTH: Kernel = Kernel::scalar(|arguments, _| {
    Ok(numbered(&arguments[0]).map_or(Datum::Null, |(_, length, _)| Datum::Int4(length)))
});
const NUMBER: Kernel = Kernel::scalar(|arguments, _| {
    let mut wanted = plain(Text::of(&arguments[0]));
    if let Some(page) = wanted.strip_prefix("windows").filter(|suffix| !suffix.is_empty()) {
        wanted = format!("win{page}");
    }
    let found = (0..).zip(ENCODINGS).find(|(_, (name, _, aliases))| {
        plain(name) == wanted || aliases.split_whitespace().any(|alias| alias == wanted)
    });
    Ok(Datum::Int4(found.map_or(-1, |(number, _)| number)))
});

#[rustfmt::skip] // A line a function.
pub(crate) const FUNCTIONS: &[Function] = &[
    function("pg_char_to_encoding(name)", NUMBER),
    function("pg_encoding_max_length(int4)", MAX_LENGTH),
];

//! The functions of `fuzzystrmatch`: edit distances, Soundex and Metaphone.
//!
//! No library has PostgreSQL's variants, such as a cost for each kind of edit.

use phantom_base::{Error, Result, sqlstate};
use phantom_types::Datum;

use super::double_metaphone::codes;
use crate::Kernel;
use crate::builtins::definition::{Function, function};
use crate::builtins::lanes::{Int4, Kind, Text, by_row};
use crate::builtins::out_of_range;

const LENGTH_MAX: usize = 255;

fn check_length(what: &str, length: usize, unit: &str) -> Result<()> {
    if length <= LENGTH_MAX {
        return Ok(());
    }
    Err(Error::new(
        sqlstate::INVALID_PARAMETER_VALUE,
        format!("{what} maximum length of {LENGTH_MAX} {unit}"),
    ))
}

/// `(source, target[, insertion, deletion, substitution][, limit])`
const LEVENSHTEIN: Kernel = Kernel::scalar(|arguments, cx| {
    let [source, target] = [0, 1].map(|at| Text::of(&arguments[at]));
    let [rows, columns] = [source, target].map(|text| text.chars().count());
    let numbers: Vec<i64> = arguments[2..].iter().filter_map(Datum::as_i64).collect();
    let (&[insertion, deletion, substitution], limit) =
        numbers.split_first_chunk().unwrap_or((&[1; 3], &numbers));
    let result =
        |distance: i64| distance.try_into().map(Datum::Int4).map_err(|_| out_of_range("integer"));
    if rows == 0 || columns == 0 {
        return result(rows as i64 * deletion + columns as i64 * insertion);
    }
    check_length("levenshtein argument exceeds", rows.max(columns), "characters")?;
    cx.meter.spend(rows * columns)?;

    // The cost of reaching each prefix of the target, from the source so far.
    let mut costs: Vec<i64> = (0..=columns as i64).map(|length| length * insertion).collect();
    for from in source.chars() {
        let mut diagonal = costs[0];
        costs[0] += deletion;
        for (at, to) in target.chars().enumerate() {
            let replaced = diagonal + if from == to { 0 } else { substitution };
            diagonal = costs[at + 1];
            costs[at + 1] = replaced.min(diagonal + deletion).min(costs[at] + insertion);
        }
    }
    result(match limit {
        [limit @ (0..)] => costs[columns].min(limit + 1),
        _ => costs[columns],
    })
});

/// The text in capitals, from its first letter on.
fn capitals(text: &str) -> Vec<u8> {
    text.trim_start_matches(|c: char| !c.is_ascii_alphabetic()).to_ascii_uppercase().into_bytes()
}

fn soundex(text: &str) -> String {
    const GROUPS: [&[u8]; 7] = [b"AEHIOUWY", b"BFPV", b"CGJKQSXZ", b"DT", b"L", b"MN", b"R"];
    let digit = |letter| {
        GROUPS
            .iter()
            .position(|group| group.contains(&letter))
            .map_or(letter, |index| b'0' + index as u8)
    };
    let letters = capitals(text);
    let Some(first) = letters.first() else { return String::new() };
    let changes = letters
        .windows(2)
        .filter(|pair| pair[1].is_ascii_alphabetic() && digit(pair[0]) != digit(pair[1]));
    let digits = changes.map(|pair| digit(pair[1])).filter(|code| *code != b'0');
    [*first].into_iter().chain(digits).chain(*b"000").take(4).map(char::from).collect()
}

/// The sound of the letters at a position, and the number of letters that it stands for.
fn sound(word: &[u8], at: usize) -> (&str, usize) {
    let letter = |by| {
        at.checked_add_signed(by).and_then(|position| word.get(position)).copied().unwrap_or(0)
    };
    let is = |by, among: &str| among.as_bytes().contains(&letter(by));
    let is_end = |by| !letter(by).is_ascii_alphabetic();
    let same_letter = str::from_utf8(&word[at..=at]).unwrap_or("");
    let only_if = |is_heard| (if is_heard { same_letter } else { "" }, 1);

    match [letter(0), letter(1)] {
        [b'A', b'E'] if at == 0 => ("E", 2),
        [b'G' | b'K' | b'P', b'N'] if at == 0 => ("N", 2),
        [b'W', b'H'] if at == 0 => ("H", 2),
        [b'W', b'R'] if at == 0 => ("R", 2),
        [b'X', _] if at == 0 => ("S", 1),
        [b'A' | b'E' | b'I' | b'O' | b'U', _] => only_if(at == 0),
        [same, _] if is_end(0) || same == letter(-1) && same != b'C' => ("", 1),
        [b'B', _] => only_if(!is(-1, "M")),
        [b'C', b'I'] if is(2, "A") => ("X", 2),
        [b'C', b'E' | b'I' | b'Y'] => (if is(-1, "S") { "" } else { "S" }, 1),
        [b'C', b'H'] => (if is(2, "R") || is(-1, "S") { "K" } else { "X" }, 2),
        [b'C' | b'Q', _] => ("K", 1),
        [b'D', b'G'] if is(2, "EIY") => ("J", 2),
        [b'D', _] => ("T", 1),
        [b'G', b'H'] if is(-3, "BDH") || is(-4, "H") => ("", 1),
        [b'G', b'H'] => ("F", 2),
        [b'G', b'N'] if is_end(2) || is(2, "E") && is(3, "D") => ("", 1),
        [b'G', _] => (if is(1, "EIY") { "J" } else { "K" }, 1),
        [b'H', _] => only_if(is(1, "AEIOU") && !is(-1, "CGPST")),
        [b'K', _] => only_if(!is(-1, "C")),
        [b'P', b'H'] | [b'V', _] => ("F", 1),
        [b'S' | b'T', b'I'] if is(2, "AO") => ("X", 1),
        [b'S', b'H'] => ("X", 2),
        [b'S', b'C'] if is(2, "H") && is(3, "W") => ("X", 3),
        [b'T', b'H'] => ("0", 2),
        [b'W' | b'Y', _] => only_if(is(1, "AEIOU")),
        [b'X', _] => ("KS", 1),
        [b'Z', _] => ("S", 1),
        _ => (same_letter, 1),
    }
}

fn metaphone(text: &str, length: usize) -> Result<String> {
    if text.is_empty() {
        return Ok(String::new());
    }
    check_length("argument exceeds the", text.len(), "bytes")?;
    check_length("output exceeds the", length, "bytes")?;
    if length == 0 {
        return Err(Error::new(phantom_base::SqlState(*b"2200F"), "output cannot be empty string"));
    }

    let word = capitals(text);
    let mut code = String::new();
    let mut at = 0;
    while at < word.len() {
        let (heard, letters) = sound(&word, at);
        code += heard;
        at += letters;
    }
    code.truncate(length);
    Ok(code)
}

by_row! {
    SOUNDEX(Text) -> Text = |text| Ok(soundex(text));
    DMETAPHONE(Text) -> Text = |text| codes(text).map(|[primary, _]| primary);
    DMETAPHONE_ALT(Text) -> Text = |text| codes(text).map(|[_, alternate]| alternate);
    DIFFERENCE(Text, Text) -> Int4 = |a, b| {
        let [a, b] = [a, b].map(|text| soundex(text).into_bytes());
        Ok((0..4).filter(|at| a.get(*at) == b.get(*at)).count() as i32)
    };
    METAPHONE(Text, Int4) -> Text = |text, length| metaphone(text, length.max(0) as usize);
}

#[rustfmt::skip] // A line a function.
pub(crate) const FUNCTIONS: &[Function] = &[
    function("levenshtein(text, text) -> int4", LEVENSHTEIN).extension_oid(9360).yielding(),
    function("levenshtein(text, text, int4, int4, int4) -> int4", LEVENSHTEIN).extension_oid(9361).yielding(),
    function("levenshtein_less_equal(text, text, int4) -> int4", LEVENSHTEIN).extension_oid(9362).yielding(),
    function("levenshtein_less_equal(text, text, int4, int4, int4, int4) -> int4", LEVENSHTEIN).extension_oid(9363).yielding(),
    function("soundex(text) -> text", SOUNDEX).extension_oid(9364).yielding(),
    function("text_soundex(text) -> text", SOUNDEX).extension_oid(9365).yielding(),
    function("difference(text, text) -> int4", DIFFERENCE).extension_oid(9366).yielding(),
    function("metaphone(text, int4) -> text", METAPHONE).extension_oid(9367).yielding(),
    function("dmetaphone(text) -> text", DMETAPHONE).extension_oid(9388).yielding(),
    function("dmetaphone_alt(text) -> text", DMETAPHONE_ALT).extension_oid(9389).yielding(),
];

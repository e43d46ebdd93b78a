//! Double Metaphone. Where the library's rules differ from PostgreSQL's, the input is respelled so that the
//! library produces PostgreSQL's code.

use phantom_base::{Error, Result};
use rphonetic::DoubleMetaphone;

const CODE_LENGTH: usize = 4;
/// A character without a sound or a rule.
const SILENT: char = '#';
/// The longest text.
const TEXT_BYTES_MAX: usize = 64 << 10;

/// The primary and the alternate code of a text.
pub(super) fn codes(text: &str) -> Result<[String; 2]> {
    let word = with_hard_ch(&with_hard_gier(&letters(text)?))?;
    let codes = if word.starts_with("WITZ") || word.starts_with("WICZ") {
        // The W counts as a first letter, and also as a part of that ending.
        let [primary, alternate] = encoded(&format!("A{word}"));
        [primary, alternate.replacen('A', "F", 1)]
    } else if word.len() <= 4 && word.ends_with("IER") && !word.starts_with(['K', 'W']) {
        // The R of the French ending is silent in short words too.
        let [primary, alternate] = encoded(word.trim_end_matches('R'));
        [primary, alternate + "R"]
    } else {
        encoded(&word)
    };
    Ok(codes.map(|code| code.chars().filter(|letter| *letter != ' ').take(CODE_LENGTH).collect()))
}

fn encoded(word: &str) -> [String; 2] {
    let both = DoubleMetaphone::new(Some(CODE_LENGTH)).double_metaphone(word);
    [both.primary(), both.alternate()]
}

/// One ASCII character for each byte, and no space at either end, which the library would trim.
fn letters(text: &str) -> Result<String> {
    if text.len() > TEXT_BYTES_MAX {
        return Err(Error::unsupported(format!("dmetaphone of more than {TEXT_BYTES_MAX} bytes")));
    }
    // PostgreSQL reads the first bytes of these characters as Ç and Ñ in Latin-1.
    if let Some(letter) = text
        .chars()
        .find(|character| matches!(character, '\u{1C0}'..='\u{1FF}' | '\u{440}'..='\u{47F}'))
    {
        return Err(Error::unsupported(format!("dmetaphone of a text with \"{letter}\"")));
    }
    let letter = |(at, byte): (usize, u8)| {
        let is_kept = byte.is_ascii_alphabetic() || byte == b' ' && at > 0;
        if is_kept { char::from(byte.to_ascii_uppercase()) } else { SILENT }
    };
    Ok(text.bytes().enumerate().map(letter).chain(text.ends_with(' ').then_some(SILENT)).collect())
}

/// GIER is always soft only at the end of a word.
fn with_hard_gier(word: &str) -> String {
    replaced(word, "GIER", |_, after| {
        if after.is_empty() || after.starts_with(' ') { "GIER" } else { "GIEER" }
    })
}

/// CH is hard after VAN and VON, and before S or T even at the start.
fn with_hard_ch(word: &str) -> Result<String> {
    // These letters have rules that consume a following C, unless the rule of the previous letter has
    // consumed them.
    const JOINING: [char; 4] = ['C', 'S', 'T', 'X'];
    let is_germanic = word.starts_with("VAN ") || word.starts_with("VON ");
    let unclear = ["CCCH", "DTCH", "SCCH", "SSCH", "TTCH", "XCCH", "XXCH"];
    if is_germanic && let Some(letters) = unclear.iter().find(|sequence| word.contains(**sequence))
    {
        return Err(Error::unsupported(format!("dmetaphone of {letters} after VAN or VON")));
    }
    Ok(replaced(word, "CH", |before, after| {
        let is_hard = is_germanic && !after.starts_with("AE")
            || before.len() < 2 && after.starts_with(['S', 'T']);
        if !is_hard || before.ends_with(JOINING) && before != "X" {
            "CH"
        } else if before.ends_with('Q') {
            "#QH"
        } else {
            "QH"
        }
    }))
}

/// Replaces each occurrence of some letters, depending on the texts before and after it.
fn replaced(word: &str, letters: &str, choose: impl Fn(&str, &str) -> &'static str) -> String {
    let mut new = String::new();
    let mut end = 0;
    for (start, _) in word.match_indices(letters) {
        new += &word[end..start];
        end = start + letters.len();
        new += choose(&word[..start], &word[end..]);
    }
    new + &word[end..]
}

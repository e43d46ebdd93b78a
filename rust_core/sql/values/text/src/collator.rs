//! The order and the case mapping of a language, through ICU4X.
//!
//! A collator turns a text into its *sort key*: another text, whose bytes sort as the language sorts the first.
//! Sorts, comparisons and indexes work on those keys, and need to know nothing of languages.
//!
//! ```text
//! key = ICU's sort key, in digits of 6 bits | '!' | the text itself
//! ```
//!
//! The key of a nondeterministic collator ends before the `!`, so texts that sort alike have equal keys.

use std::cell::Cell;
use std::sync::LazyLock;

use icu_casemap::CaseMapper;
use icu_collator::CollatorBorrowed;
use icu_collator::options::{AlternateHandling, CaseLevel, CollatorOptions, MaxVariable, Strength};
use icu_locale_core::{LanguageIdentifier, Locale};
use phantom_base::sync::Mutex;
use phantom_base::{Error, Map, Result};

/// The version of the sort keys. Descriptors and plans carry it, and any other version is refused. A release
/// that changes a key must increment the version, and still compute the keys of this version.
pub const VERSION: &str = "1";

/// Sorts before all digits.
const SEPARATOR: char = '!';
/// The 64 digits of a key, ascending. No digit is a blank or a capital, which `character` and `citext` would
/// ignore or fold.
const DIGITS: &[u8; 64] = br##""#$%&'()*+,-./0123456789:;<=>?@[\]^_`abcdefghijklmnopqrstuvwxyz{"##;

/// The rules of one language, with their options.
#[derive(Debug)]
pub struct Collator {
    rules: String,
    is_deterministic: bool,
    language: LanguageIdentifier,
    icu: CollatorBorrowed<'static>,
}

impl PartialEq for Collator {
    fn eq(&self, other: &Self) -> bool {
        self.rules == other.rules
    }
}

impl Eq for Collator {}

impl Collator {
    /// The collator of some rules: the version, whether it is deterministic, and a language tag, as in
    /// `1/true/de-u-kn`. It is built once, and never freed.
    ///
    /// # Errors
    /// `0A000` for another version, or an invalid tag.
    pub fn of(rules: &str) -> Result<&'static Self> {
        static ALL: LazyLock<Mutex<Map<&str, &Collator>>> = LazyLock::new(Mutex::default);
        thread_local!(static LATEST: Cell<Option<&'static Collator>> = const { Cell::new(None) });

        if let Some(latest) = LATEST.get().filter(|collator| collator.rules == rules) {
            return Ok(latest);
        }
        let mut all = ALL.lock();
        if !all.contains_key(rules) {
            let new = Self::new(rules)
                .ok_or_else(|| Error::unsupported(format!("collator \"{rules}\"")))?;
            let new: &Self = Box::leak(Box::new(new));
            all.insert(&new.rules, new);
        }
        LATEST.set(Some(all[rules]));
        Ok(all[rules])
    }

    fn new(rules: &str) -> Option<Self> {
        let [VERSION, is_deterministic, tag] = rules.split('/').collect::<Vec<_>>()[..] else {
            return None;
        };
        let locale: Locale = tag.parse().ok()?;
        Some(Self {
            rules: rules.to_owned(),
            is_deterministic: is_deterministic.parse().ok()?,
            icu: CollatorBorrowed::try_new((&locale).into(), options_of(&locale)).ok()?,
            language: locale.id,
        })
    }

    /// The argument of `of`.
    pub fn rules(&self) -> &str {
        &self.rules
    }

    /// Whether only texts with equal bytes are equal.
    pub fn is_deterministic(&self) -> bool {
        self.is_deterministic
    }

    /// The collator with the same order whose keys hold their texts.
    pub fn deterministic(&self) -> &'static Self {
        Self::of(&self.rules.replace("/false/", "/true/")).expect("the language is known")
    }

    /// The sort key of a text, which is compared as `significant`.
    pub fn key(&self, text: &str, significant: &str) -> String {
        let mut bytes = Vec::with_capacity(significant.len() + 8);
        let Ok(()) = self.icu.write_sort_key_to(significant, &mut bytes);

        let mut key = String::with_capacity(bytes.len() * 4 / 3 + 2 + text.len());
        for chunk in bytes.chunks(3) {
            let bits = chunk
                .iter()
                .zip([16, 8, 0])
                .fold(0, |bits, (byte, shift)| bits | usize::from(*byte) << shift);
            key.extend(
                [18, 12, 6, 0]
                    .iter()
                    .take(chunk.len() + 1)
                    .map(|shift| char::from(DIGITS[bits >> shift & 63])),
            );
        }
        if self.is_deterministic {
            key.push(SEPARATOR);
            key.push_str(text);
        }
        key
    }

    /// The text that the key of a deterministic collator holds.
    pub fn text_of(key: &str) -> &str {
        key.split_once(SEPARATOR).map_or("", |(_, text)| text)
    }

    /// Whether the language pairs `i` with `İ`, and `ı` with `I`.
    pub fn is_turkic(&self) -> bool {
        matches!(self.language.language.as_str(), "tr" | "az")
    }

    /// A text in small letters.
    pub fn lower(&self, text: &str) -> String {
        CaseMapper::new().lowercase_to_string(text, &self.language).into_owned()
    }

    /// A text in capitals.
    pub fn upper(&self, text: &str) -> String {
        CaseMapper::new().uppercase_to_string(text, &self.language).into_owned()
    }
}

/// The keywords of a language tag that ICU4X takes only as options. It reads `co`, `kf` and `kn` itself.
fn options_of(locale: &Locale) -> CollatorOptions {
    let mut options = CollatorOptions::default();
    for (key, value) in locale.extensions.unicode.keywords.iter() {
        match (key.as_str(), value.to_string().as_str()) {
            ("ks", "level1") => options.strength = Some(Strength::Primary),
            ("ks", "level2") => options.strength = Some(Strength::Secondary),
            ("ks", "level4") => options.strength = Some(Strength::Quaternary),
            ("ks", "identic") => options.strength = Some(Strength::Identical),
            ("ka", "shifted") => options.alternate_handling = Some(AlternateHandling::Shifted),
            ("ka", "noignore") => {
                options.alternate_handling = Some(AlternateHandling::NonIgnorable);
            }
            ("kv", "space") => options.max_variable = Some(MaxVariable::Space),
            ("kv", "symbol") => options.max_variable = Some(MaxVariable::Symbol),
            ("kv", "currency") => options.max_variable = Some(MaxVariable::Currency),
            ("kc", "" | "true") => options.case_level = Some(CaseLevel::On),
            _ => {}
        }
    }
    options
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_sort_as_icu_compares_and_hold_their_texts() {
        let parts =
            ["", "a", "A", "á", "a\u{301}", "ß", "ss", " ", "!", "10", "9", "ch", "漢", "\u{1}"];
        let texts: Vec<String> =
            parts.iter().flat_map(|a| parts.map(|b| format!("{a}{b}"))).collect();
        for tag in
            ["und", "cs", "de-u-kn-ks-level1", "en-u-ka-shifted-ks-level4", "und-u-ks-identic"]
        {
            let collator = Collator::of(&format!("1/true/{tag}")).unwrap();
            let mut keys: Vec<String> = texts.iter().map(|text| collator.key(text, text)).collect();
            keys.sort();
            let mut sorted = texts.clone();
            sorted.sort_by(|a, b| collator.icu.compare(a, b).then(a.cmp(b)));
            assert_eq!(
                keys.iter().map(|key| Collator::text_of(key)).collect::<Vec<_>>(),
                sorted,
                "{tag}"
            );
        }
    }

    /// Indexes store these keys. If an update of ICU4X fails this test, it needs a new `VERSION`.
    #[test]
    fn the_keys_of_a_version_never_change() {
        let text: String = (' '..='\u{1FFFF}').collect();
        let mut digest = 0_u32;
        for tag in ["und", "cs", "da", "de-u-co-phonebk", "es", "ja", "ko", "sv", "tr", "zh"] {
            let collator = Collator::of(&format!("1/false/{tag}")).unwrap();
            let output =
                collator.key(&text, &text) + &collator.lower(&text) + &collator.upper(&text);
            digest = output
                .bytes()
                .fold(digest, |sum, byte| sum.wrapping_mul(31).wrapping_add(byte.into()));
        }
        assert_eq!(digest, 66_249_742);
        assert!(Collator::of("2/true/und").is_err());
    }
}

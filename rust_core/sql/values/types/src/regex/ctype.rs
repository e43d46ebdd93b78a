//! The character classes of collations.
//!
//! The executor knows no collations. So the binder appends a mark to each pattern whose collation has other classes
//! than `C.UTF-8`. The mark is a comment, which earlier releases ignore.

use std::ops::RangeInclusive;
use std::sync::LazyLock;

use phantom_base::Set;
use phantom_text::characters::cases_of;

/// A set of character classes, with its case mapping.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Ctype {
    /// That of `C.UTF-8`, and of the other locales of libc.
    #[default]
    Libc,
    /// That of `C`, which classifies only ASCII characters.
    Ascii,
    /// That of all ICU locales.
    Icu,
}

const LIBC_SPACES: &str =
    r"\x09-\x0D\x20\x{1680}\x{2000}-\x{2006}\x{2008}-\x{200A}\x{2028}\x{2029}\x{205F}\x{3000}";

impl Ctype {
    /// The suffix that selects it. Unicode reserves these characters for a program's internal use.
    pub fn mark(self) -> &'static str {
        match self {
            Self::Libc => "",
            Self::Ascii => "(?#\u{FDD0})",
            Self::Icu => "(?#\u{FDD1})",
        }
    }

    /// A pattern without its mark, and its classes.
    pub fn split(pattern: &str) -> (&str, Self) {
        let marked = |ctype: Self| Some((pattern.strip_suffix(ctype.mark())?, ctype));
        marked(Self::Ascii).or_else(|| marked(Self::Icu)).unwrap_or((pattern, Self::Libc))
    }

    /// The lower and the upper case of a letter that has another case.
    pub(super) fn cases(self, c: char) -> Option<[char; 2]> {
        Some(cases_of(c)).filter(|pair| *pair != [c; 2] && (self != Self::Ascii || c.is_ascii()))
    }

    /// The cases of a range's letters that lie outside it.
    pub(super) fn cases_outside(self, range: RangeInclusive<char>) -> impl Iterator<Item = char> {
        // Only the first two planes have letters with cases.
        static LETTERS: LazyLock<Set<char>> = LazyLock::new(|| {
            ('A'..'\u{20000}').filter(|letter| Ctype::Libc.cases(*letter).is_some()).collect()
        });
        LETTERS
            .range(range.clone())
            .filter_map(move |letter| self.cases(*letter))
            .flatten()
            .filter(move |letter| !range.contains(letter))
    }

    /// The members of `\d`, `\s` or `\w`, and whether the class is negated.
    pub(super) fn escaped_class(self, letter: char) -> Option<(&'static str, bool)> {
        let name = match letter.to_ascii_lowercase() {
            'd' => "digit",
            's' => "space",
            'w' => "word",
            _ => return None,
        };
        Some((self.class(name)?, letter.is_ascii_uppercase()))
    }

    /// The members of `[:name:]`, in the library's syntax.
    pub(super) fn class(self, name: &str) -> Option<&'static str> {
        let [libc, ascii, icu] = match name {
            "alnum" => [r"\p{Alphabetic}\p{Nd}", "[:alnum:]", r"\p{L}\p{Nd}"],
            "alpha" => [r"\p{Alphabetic}[\p{Nd}--0-9]", "[:alpha:]", r"\p{L}"],
            "ascii" => [r"\x00-\x7F"; 3],
            "blank" => [r"\x09\x20"; 3],
            "cntrl" => [r"\p{Cc}"; 3],
            "digit" => ["0-9", "0-9", r"\p{Nd}"],
            "graph" => [
                r"[^\p{Cc}\p{Cn}\p{Z}]\xA0\x{2007}\x{202F}",
                "[:graph:]",
                r"\p{L}\p{M}\p{N}\p{P}\p{S}\p{Co}",
            ],
            "lower" => [r"\p{Lowercase}", "a-z", r"\p{Ll}"],
            "print" => [r"[^\p{Cc}\p{Cn}\p{Zl}\p{Zp}]", "[:print:]", r"\P{C}"],
            "punct" => [
                r"[^\p{Cc}\p{Cn}\p{Z}\p{Alphabetic}\p{Nd}]\xA0\x{2007}\x{202F}",
                "[:punct:]",
                r"\p{P}",
            ],
            "space" => [LIBC_SPACES, "[:space:]", r"\p{Z}\x09-\x0D\x1C-\x1F\x85"],
            "upper" => [r"\p{Uppercase}", "A-Z", r"\p{Lu}"],
            "word" => [r"\p{Alphabetic}\p{Nd}_", "[:word:]", r"\p{L}\p{Nd}_"],
            "xdigit" => ["0-9A-Fa-f"; 3],
            _ => return None,
        };
        Some(match self {
            Self::Libc => libc,
            Self::Ascii => ascii,
            Self::Icu => icu,
        })
    }
}

//! Templates of `to_char` for numbers: `FM9,999.00`, `S99`, `0000`, `RN`.

use phantom_base::{Error, Result, sqlstate};
use phantom_types::Locales;

use super::template::{after_keyword, literal};

/// The keywords. Each comes before any other that is its prefix.
const WORDS: [&str; 20] = [
    ",", ".", "0", "9", "B", "C", "D", "EEEE", "FM", "G", "L", "MI", "PL", "PR", "RN", "SG", "SP",
    "S", "TH", "V",
];

/// One position of a template.
#[derive(Debug)]
pub(super) enum Place {
    /// `9` or `0`, which takes the number's next character. True for `0`.
    Digit(bool),
    /// `.`, `D`
    Point,
    /// `,`, `G`
    Group,
    /// `MI`, `PL` or `SG`, with the signs that it prints.
    Sign(&'static str),
    /// `TH` (true), `th`
    Ending(bool),
    /// `RN` (true), `rn`
    Roman(bool),
    /// `L`, with its symbol.
    Currency(char),
    Text(String),
}

/// How the sign is printed next to the digits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Signing {
    /// A minus or a space before them.
    #[default]
    Plain,
    /// `PR`
    Brackets,
    /// `S`, with the number of whole digits before it.
    Anchored(usize),
    /// Not at all: `MI` or `SG` has its own position.
    Elsewhere,
}

/// A parsed template.
#[derive(Debug, Default)]
pub(super) struct Template {
    pub places: Vec<Place>,
    /// The number of digit positions before the point; `fraction` counts those after it.
    pub whole: usize,
    pub fraction: usize,
    /// The first `0` position before the point.
    pub first_zero: Option<usize>,
    /// The number of digit positions up to the last `0`.
    pub zero_end: usize,
    /// The number of `9` after `V`: the power of ten by which the number is multiplied.
    pub shift: usize,
    pub signing: Signing,
    /// Its distinct keywords.
    words: Vec<&'static str>,
}

impl Template {
    /// # Errors
    /// `42601` for keywords that contradict each other, `22P02` for `TH` without digits, `0A000` for a
    /// keyword that needs the data of a locale.
    pub fn parse(mut rest: &str, locales: Locales) -> Result<Self> {
        let mut template = Self::default();
        while !rest.is_empty() {
            let keyword = WORDS.iter().find_map(|word| Some((*word, after_keyword(rest, word)?)));
            if let Some((word, after)) = keyword {
                template
                    .check(word)
                    .map_err(|problem| Error::new(sqlstate::SYNTAX_ERROR, problem))?;
                template.add(word, rest.starts_with(word), locales)?;
                rest = after;
            } else {
                template.places.push(Place::Text(literal(&mut rest)));
            }
        }
        template.whole += template.shift;
        if template.has(&["TH"]) && !template.has(&["9", "0", ".", "D", "RN", "EEEE"]) {
            let message = r#""TH" needs a digit position"#;
            return Err(Error::new(sqlstate::INVALID_TEXT_REPRESENTATION, message));
        }
        Ok(template)
    }

    /// Whether it has any of these keywords.
    pub fn has(&self, words: &[&str]) -> bool {
        self.words.iter().any(|word| words.contains(word))
    }

    pub fn has_point(&self) -> bool {
        self.has(&[".", "D"])
    }

    /// Checks that a keyword may follow the earlier ones.
    fn check(&self, word: &str) -> std::result::Result<(), String> {
        let together = |what: &str| format!("cannot use {what} together");
        Err(match word {
            "S" if self.has(&["S"]) => r#"cannot use "S" twice"#.to_owned(),
            "EEEE" if self.has(&["EEEE"]) => r#"cannot use "EEEE" twice"#.to_owned(),
            _ if self.has(&["EEEE"]) => r#""EEEE" must be the last pattern used"#.to_owned(),
            "EEEE" if self.has(&["B", "FM", "S", "PR", "MI", "PL", "SG", "RN", "V"]) => {
                r#""EEEE" is incompatible with other formats"#.to_owned()
            }
            "9" | "0" if self.has(&["PR"]) => format!(r#""{word}" must be ahead of "PR""#),
            "." | "D" if self.has_point() => "multiple decimal points".to_owned(),
            "." | "D" if self.has(&["V"]) => together(r#""V" and decimal point"#),
            "V" if self.has_point() => together(r#""V" and decimal point"#),
            "S" if self.has(&["PL", "MI", "SG", "PR"]) => {
                together(r#""S" and "PL"/"MI"/"SG"/"PR""#)
            }
            "MI" | "PL" | "SG" if self.has(&["S"]) => together(&format!(r#""S" and "{word}""#)),
            "MI" | "PL" | "SG" if self.has(&["PR"]) => together(&format!(r#""PR" and "{word}""#)),
            "PR" if self.has(&["S", "PL", "MI", "SG"]) => {
                together(r#""PR" and "S"/"PL"/"MI"/"SG""#)
            }
            _ => return Ok(()),
        })
    }

    fn add(&mut self, word: &'static str, is_upper: bool, locales: Locales) -> Result<()> {
        match word {
            "9" if self.has(&["V"]) => self.shift += 1,
            "9" | "0" if self.has_point() => self.fraction += 1,
            "9" => self.whole += 1,
            "0" => {
                self.first_zero.get_or_insert(self.whole);
                self.whole += 1;
            }
            "S" => self.signing = Signing::Anchored(self.whole),
            "PR" => self.signing = Signing::Brackets,
            "MI" | "SG" => self.signing = Signing::Elsewhere,
            "B" if self.whole + self.fraction > 0 => return Ok(()),
            _ => {}
        }
        if word == "0" {
            self.zero_end = self.whole + self.fraction;
        }
        if !self.has(&[word]) {
            self.words.push(word);
        }

        self.places.push(match word {
            "9" | "0" => Place::Digit(word == "0"),
            "D" | "G" if !locales.has_c_separators => {
                return Err(Locales::unsupported(word, "lc_numeric"));
            }
            "." | "D" => Place::Point,
            "," | "G" => Place::Group,
            "MI" => Place::Sign("-"),
            "PL" => Place::Sign("+"),
            "SG" => Place::Sign("+-"),
            "TH" => Place::Ending(is_upper),
            "RN" => Place::Roman(is_upper),
            "L" => Place::Currency(
                locales.currency.ok_or_else(|| Locales::unsupported(word, "lc_monetary"))?,
            ),
            _ => return Ok(()),
        });
        Ok(())
    }
}

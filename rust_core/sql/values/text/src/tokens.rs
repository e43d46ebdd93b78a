//! Splits a text into tokens, as PostgreSQL's default parser does.
//!
//! Each kind of token has a recogniser, and the first that succeeds wins. A hyphenated word is followed
//! by its parts, and a URL by its host and its path, so tokens can overlap.

use phantom_base::Result;

use crate::Budget;
use crate::characters::{is_alphanumeric, is_in_word, is_letter, is_space};

/// The kinds of tokens, under PostgreSQL's numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names say what they are")]
pub enum TokenKind {
    AsciiWord = 1,
    Word,
    NumWord,
    Email,
    Url,
    Host,
    Scientific,
    Version,
    NumPart,
    Part,
    AsciiPart,
    Blank,
    Tag,
    Protocol,
    NumHyphenated,
    AsciiHyphenated,
    Hyphenated,
    UrlPath,
    File,
    Decimal,
    Signed,
    Unsigned,
    Entity,
}

/// A token's kind and its end.
type TokenEnd = Option<(TokenKind, usize)>;

/// The kinds of a word, a hyphenated word and a part of one, by their characters: ASCII letters,
/// letters, and letters with digits.
const WORDS: [TokenKind; 3] = [TokenKind::AsciiWord, TokenKind::Word, TokenKind::NumWord];
const HYPHENATED: [TokenKind; 3] =
    [TokenKind::AsciiHyphenated, TokenKind::Hyphenated, TokenKind::NumHyphenated];
const PARTS: [TokenKind; 3] = [TokenKind::AsciiPart, TokenKind::Part, TokenKind::NumPart];

/// The index of a word's kind in those lists: 0 for ASCII letters, 1 for other letters, 2 with digits.
fn mixture(word: &str) -> usize {
    if word.bytes().any(|byte| byte.is_ascii_digit()) { 2 } else { usize::from(!word.is_ascii()) }
}

/// Calls `take` with each token of a text.
///
/// # Errors
/// Fails if the budget runs out, or if `take` fails.
pub fn split<'t>(
    text: &'t str,
    budget: &dyn Budget,
    mut take: impl FnMut(TokenKind, &'t str) -> Result<()>,
) -> Result<()> {
    let mut scanner = Scanner { text, is_in_script: false, reached: 0.into() };
    let mut at = 0;
    while at < text.len() {
        let (kind, end) = scanner.token(at);
        // A recogniser that fails may have looked far ahead.
        budget.spend(16 + scanner.reached.take().saturating_sub(at))?;
        take(kind, &text[at..end])?;
        at = match kind {
            TokenKind::Url => {
                let slash = at + text[at..end].find('/').expect("a URL has a path");
                take(TokenKind::Host, &text[at..slash])?;
                take(TokenKind::UrlPath, &text[slash..end]).map(|()| end)?
            }
            _ if HYPHENATED.contains(&kind) => scanner.parts(at, &mut take)?,
            _ => end,
        };
    }
    Ok(())
}

struct Scanner<'t> {
    text: &'t str,
    /// Whether the position is inside a script or a style of HTML, whose text is blank.
    is_in_script: bool,
    /// The farthest position that was looked at.
    reached: std::cell::Cell<usize>,
}

impl<'t> Scanner<'t> {
    /// The character at a position; NUL at the end.
    fn at(&self, at: usize) -> char {
        self.reached.set(self.reached.get().max(at));
        self.text.get(at..).and_then(|rest| rest.chars().next()).unwrap_or('\0')
    }

    /// The end of the run of characters from a position on that pass a test.
    fn run(&self, from: usize, is_in: impl Fn(char) -> bool) -> usize {
        let end = self.text[from..].find(|c| !is_in(c)).map_or(self.text.len(), |len| from + len);
        self.reached.set(self.reached.get().max(end));
        end
    }

    /// The end of a run of digits; `None` if it is empty.
    fn digits(&self, from: usize) -> Option<usize> {
        self.at(from).is_ascii_digit().then(|| self.run(from, |c| c.is_ascii_digit()))
    }

    /// The end of the digits behind a character; `None` unless both are there.
    fn digits_behind(&self, at: usize, first: char) -> Option<usize> {
        (self.at(at) == first).then(|| self.digits(at + 1))?
    }

    fn token(&mut self, at: usize) -> (TokenKind, usize) {
        let first = self.at(at);
        let found = match first {
            '<' => self.tag(at).map(|end| (TokenKind::Tag, end)),
            _ if self.is_in_script => None,
            _ if is_alphanumeric(first) => Some(self.word_or_number(at, false)),
            '-' | '+' => self.signed(at),
            '&' => self.entity(at + 1).map(|end| (TokenKind::Entity, end)),
            '~' => self.file(at + 1, Path::Tilde),
            '/' => self.file(at + 1, Path::Slash),
            '.' => self.file(at + 1, Path::LeadingDot),
            _ => None,
        };
        found.unwrap_or_else(|| {
            let begins_token = |c| is_alphanumeric(c) || "-+&/".contains(c);
            let is_blank = |c| c != '<' && (self.is_in_script || !begins_token(c));
            (TokenKind::Blank, self.run(at + first.len_utf8(), is_blank))
        })
    }

    /// The token that begins with a letter or a digit. After the `@` of an email address, a host has no path.
    fn word_or_number(&self, at: usize, is_in_email: bool) -> (TokenKind, usize) {
        let number = self.digits(at);
        let plain = number.unwrap_or_else(|| self.run(at, |c| c.is_ascii_alphabetic()));
        let found = number.and_then(|end| self.exponent(end));
        let found = found.or_else(|| (plain > at).then(|| self.host(plain, is_in_email))?);
        let end = self.run(plain, is_in_word);
        let mixture = mixture(&self.text[at..end]);
        let is_number = number == Some(end);
        let found = found.or_else(|| match self.at(end) {
            '.' if is_number => self.fraction(end),
            '-' if !is_number => self.hyphenated(at, end),
            _ if mixture == 1 => None,
            '.' => self.file(end + 1, Path::Extension),
            '/' => self.file(end + 1, Path::Slash),
            '@' if !is_in_email => self.email(end),
            ':' if mixture == 0 && self.text[end..].starts_with("://") => {
                Some((TokenKind::Protocol, end + 3))
            }
            _ => None,
        });
        found.unwrap_or((if is_number { TokenKind::Unsigned } else { WORDS[mixture] }, end))
    }

    /// The rest of a number whose mantissa ends at a position.
    fn exponent(&self, at: usize) -> TokenEnd {
        matches!(self.at(at), 'e' | 'E').then_some(())?;
        let sign = usize::from(matches!(self.at(at + 1), '+' | '-'));
        Some((TokenKind::Scientific, self.digits(at + 1 + sign)?))
    }

    /// The rest of a decimal number or a version, from its first dot on.
    fn fraction(&self, at: usize) -> TokenEnd {
        let end = self.digits_behind(at, '.')?;
        let more = |at: &usize| self.digits_behind(*at, '.');
        let version = std::iter::successors(more(&end), more).last();
        version
            .map(|end| (TokenKind::Version, end))
            .or(self.exponent(end))
            .or(Some((TokenKind::Decimal, end)))
    }

    fn signed(&self, at: usize) -> TokenEnd {
        let end = self.digits(at + 1)?;
        match self.fraction(end) {
            // A version has no sign.
            Some((TokenKind::Version, _)) => Some((TokenKind::Blank, at + 1)),
            found => found.or(self.exponent(end)).or(Some((TokenKind::Signed, end))),
        }
    }

    /// The end of a part of a hyphenated word. It may begin with digits, but is not a number.
    fn part(&self, at: usize) -> Option<usize> {
        let is_part = match self.digits(at) {
            Some(end) => is_in_word(self.at(end)),
            None => is_letter(self.at(at)),
        };
        is_part.then(|| self.run(at, is_in_word))
    }

    /// The hyphenated word whose first part lies between two positions.
    fn hyphenated(&self, start: usize, hyphen: usize) -> TokenEnd {
        let more = |at: &usize| (self.at(*at) == '-').then(|| self.part(at + 1))?;
        let end = std::iter::successors(more(&hyphen), more).last()?;
        Some((HYPHENATED[mixture(&self.text[start..end])], end))
    }

    /// Passes on the parts and hyphens of a hyphenated word, and returns their end.
    fn parts(
        &self,
        mut at: usize,
        take: &mut impl FnMut(TokenKind, &'t str) -> Result<()>,
    ) -> Result<usize> {
        loop {
            let (kind, end) = match self.part(at) {
                Some(end) => (PARTS[mixture(&self.text[at..end])], end),
                None if self.at(at) == '-' && is_in_word(self.at(at + 1)) => {
                    (TokenKind::Blank, at + 1)
                }
                None => return Ok(at),
            };
            take(kind, &self.text[at..end])?;
            at = end;
        }
    }

    /// The rest of a host, an address or a URL, from a position inside its first label on. A host
    /// ends with a dot and at least two letters.
    fn host(&self, mut at: usize, is_in_email: bool) -> TokenEnd {
        let mut longest = None;
        loop {
            at = self.run(at, |c| c.is_ascii_alphanumeric());
            let separator = self.at(at);
            if let Some(email) =
                (separator == '@' && !is_in_email).then(|| self.email(at)).flatten()
            {
                return Some(email);
            }
            if !matches!(separator, '.' | '-' | '_') || !self.at(at + 1).is_ascii_alphanumeric() {
                break;
            }
            let label = at + 1;
            at = self.run(label, |c| c.is_ascii_alphabetic());
            if separator == '.' && at - label >= 2 && !self.at(at).is_ascii_digit() {
                longest = Some(at);
            }
        }
        let end = longest.map(|end| self.digits_behind(end, ':').unwrap_or(end))?;
        let is_in_url = |c: char| c.is_ascii_graphic() && !"\"<>\\^`{|}".contains(c);
        if !is_in_email && self.at(end) == '/' && is_in_url(self.at(end + 1)) {
            return Some((TokenKind::Url, self.run(end, is_in_url)));
        }
        Some((TokenKind::Host, end))
    }

    /// The rest of an address, from its `@` on.
    fn email(&self, at: usize) -> TokenEnd {
        self.at(at + 1).is_ascii_alphanumeric().then_some(())?;
        let (kind, end) = self.word_or_number(at + 1, true);
        (kind == TokenKind::Host).then_some((TokenKind::Email, end))
    }

    /// The rest of the name of a file. `after` is what precedes the position.
    fn file(&self, mut at: usize, mut after: Path) -> TokenEnd {
        let mut longest = None;
        loop {
            let c = self.at(at);
            let is_of_name = c.is_ascii_alphanumeric() || c == '_';
            if after == Path::Name
                || after == Path::Dots && (matches!(c, '\0' | '/') || is_space(c))
            {
                longest = Some((TokenKind::File, at));
            }
            after = match (after, c) {
                (Path::Extension, _) if !is_of_name => return longest,
                (_, '/') if after != Path::Slash => Path::Slash,
                (Path::Dot | Path::LeadingDot, '.') => Path::Dots,
                (Path::Dots | Path::LeadingDot, _) => return longest,
                (Path::Slash, '.') => Path::Dot,
                (Path::Slash, '~') => Path::Tilde,
                (Path::Name, '.') => Path::Extension,
                (Path::Name, '-') => Path::Name,
                _ if is_of_name => Path::Name,
                _ => return longest,
            };
            at += 1;
        }
    }

    /// The end of an XML entity, from behind its `&` on.
    fn entity(&self, at: usize) -> Option<usize> {
        let end = match self.at(at) {
            '#' if matches!(self.at(at + 1), 'x' | 'X') => {
                Some(self.run(at + 2, |c| c.is_ascii_hexdigit())).filter(|end| *end > at + 2)?
            }
            '#' => self.digits(at + 1)?,
            _ => self.xml_name(at)?,
        };
        (self.at(end) == ';').then_some(end + 1)
    }

    fn xml_name(&self, at: usize) -> Option<usize> {
        let first = self.at(at);
        (first.is_ascii_alphabetic() || matches!(first, ':' | '_'))
            .then(|| self.run(at, |c| is_alphanumeric(c) || ":_.-".contains(c)))
    }

    /// The end of the XML tag or comment at a position.
    fn tag(&mut self, start: usize) -> Option<usize> {
        let rest = &self.text[start..];
        if let Some(comment) = rest.strip_prefix("<!--") {
            let len = comment.find("-->");
            self.reached.set(len.map_or(self.text.len(), |len| start + len));
            return Some(start + len? + "<!---->".len());
        }
        if ["<!D", "<!d", "<?x"].iter().any(|start| rest.starts_with(start)) {
            return self.attributes(start + 3);
        }
        let is_closing = self.at(start + 1) == '/' && self.at(start + 2).is_ascii_alphabetic();
        let name = start + 1 + usize::from(is_closing);
        let end = self.xml_name(name)?;
        if self.text[end..].starts_with("/>") {
            return Some(end + 2);
        }
        (self.at(end) == '>' || is_space(self.at(end))).then_some(())?;
        if ["script", "style"]
            .iter()
            .any(|element| self.text[name..end].eq_ignore_ascii_case(element))
        {
            self.is_in_script = !is_closing;
        }
        self.attributes(end)
    }

    /// The end of a tag, from a position among its attributes on.
    fn attributes(&self, mut at: usize) -> Option<usize> {
        let is_plain =
            |c: char| c.is_ascii_alphanumeric() || "=-_#/:.&?%~".contains(c) || is_space(c);
        loop {
            at = self.run(at, is_plain);
            let quote = match self.at(at) {
                '>' => return Some(at + 1),
                quote @ ('\'' | '"') => quote,
                _ => return None,
            };
            at = self.run(at + 1, |c| c != quote && c != '\\');
            while self.at(at) == '\\' {
                let escaped = self.text[at + 1..].chars().next()?;
                at = self.run(at + 1 + escaped.len_utf8(), |c| c != quote && c != '\\');
            }
            (self.at(at) == quote).then(|| at += 1)?;
        }
    }
}

/// The last piece of the name of a file.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Path {
    Name,
    Slash,
    Tilde,
    /// A dot behind a slash, at the very beginning, or behind a name.
    Dot,
    LeadingDot,
    Extension,
    /// `..`
    Dots,
}

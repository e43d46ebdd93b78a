//! Edits of a view's stored text, token by token. The deparser wrote that text, so its keywords are in upper
//! case, and a reserved word is never a name unless it is quoted.

use std::ops::Range;

use phantom_base::{Error, Map, Result};

/// The keywords that can follow a select list.
pub const CLAUSES: [&str; 15] = [
    "FROM",
    "WHERE",
    "GROUP",
    "HAVING",
    "WINDOW",
    "ORDER",
    "LIMIT",
    "OFFSET",
    "FETCH",
    "FOR",
    "UNION",
    "INTERSECT",
    "EXCEPT",
    "ON",
    "RETURNING",
];
/// Such a keyword belongs to an expression after one of these: `IS DISTINCT FROM`, `WITHIN GROUP`.
const INSIDE_AFTER: [&str; 3] = ["DISTINCT", "WITHIN", "COLLATION"];

/// A text, and the changes that are to be made to it.
pub struct Editor<'t> {
    text: &'t str,
    tokens: Vec<Range<usize>>,
    /// New texts, by the first byte that they replace and the byte after the last.
    edits: Map<(usize, usize), String>,
}

impl<'t> Editor<'t> {
    /// Splits a text into tokens.
    ///
    /// # Errors
    /// If the scanner refuses the text.
    pub fn new(text: &'t str) -> Result<Self> {
        let scanned = pg_query::scan_tokens(text);
        let scanned =
            scanned.map_err(|error| Error::internal(format!("cannot tokenize a view: {error}")))?;
        let offset = |at: i32| usize::try_from(at).unwrap_or(0);
        let tokens = scanned.iter().map(|token| offset(token.start)..offset(token.end)).collect();
        Ok(Self { text, tokens, edits: Map::new() })
    }

    /// The text of a token; empty past the last one.
    pub fn word(&self, token: usize) -> &'t str {
        self.tokens.get(token).and_then(|span| self.text.get(span.clone())).unwrap_or_default()
    }

    /// The text from the first of some tokens to the last.
    pub fn text_of(&self, tokens: Range<usize>) -> &'t str {
        match self.tokens.get(tokens) {
            Some([first, .., last] | [first @ last]) => &self.text[first.start..last.end],
            _ => "",
        }
    }

    /// The number of tokens.
    pub fn token_count(&self) -> usize {
        self.tokens.len()
    }

    /// Whether a token has this text.
    pub fn has_word(&self, word: &str) -> bool {
        (0..self.tokens.len()).any(|token| self.word(token) == word)
    }

    /// The token that starts at a location.
    pub fn token_at(&self, location: i32) -> Option<usize> {
        let location = usize::try_from(location).ok()?;
        self.tokens.binary_search_by_key(&location, |span| span.start).ok()
    }

    /// The tokens of a name with `parts` dotted parts.
    pub fn name_at(&self, location: i32, parts: usize) -> Option<Range<usize>> {
        self.token_at(location).map(|first| first..first + 2 * parts - 1)
    }

    /// The tokens of the string literal that starts at a location.
    pub fn string_at(&self, location: i32) -> Option<Range<usize>> {
        let first =
            self.token_at(location).filter(|token| self.word(*token).ends_with(['\'', '$']))?;
        Some(
            first..first + if self.word(first + 1).eq_ignore_ascii_case("UESCAPE") { 3 } else { 1 },
        )
    }

    /// Adds a cast to the string literal at a location, unless it has one.
    pub fn cast_string(&mut self, location: i32, ty: &str) {
        if let Some(tokens) = self.string_at(location).filter(|span| self.word(span.end) != "::") {
            self.append(tokens, format!("::{ty}"));
        }
    }

    /// The tokens of the item of a select list that starts at a location.
    pub fn target_at(&self, location: i32) -> Option<Range<usize>> {
        let first = self.token_at(location)?;
        let mut depth = 0_usize;
        for token in first..self.tokens.len() {
            let is_inside = || token > first && INSIDE_AFTER.contains(&self.word(token - 1));
            match self.word(token) {
                "(" | "[" | "CASE" => depth += 1,
                ")" | "]" | "END" if depth > 0 => depth -= 1,
                _ if depth > 0 => {}
                "," | ")" => return Some(first..token),
                word if CLAUSES.contains(&word) && !is_inside() => return Some(first..token),
                _ => {}
            }
        }
        Some(first..self.tokens.len())
    }

    /// The token after the parenthesis that closes the one at `open`.
    pub fn after_brackets(&self, open: usize) -> usize {
        let mut depth = 0;
        let close = (open..self.tokens.len()).find(|token| {
            depth += i32::from(self.word(*token) == "(") - i32::from(self.word(*token) == ")");
            depth == 0
        });
        close.map_or(self.tokens.len(), |token| token + 1)
    }

    /// Replaces some tokens.
    pub fn replace(&mut self, tokens: Range<usize>, new: String) {
        if let Some([first, .., last] | [first @ last]) = self.tokens.get(tokens) {
            self.edits.insert((first.start, last.end), new);
        }
    }

    /// Inserts a text at a byte.
    pub fn insert(&mut self, at: usize, new: String) {
        self.edits.insert((at, at), new);
    }

    /// Inserts a text after some tokens.
    pub fn append(&mut self, tokens: Range<usize>, new: String) {
        if let Some([.., last]) = self.tokens.get(tokens) {
            self.edits.insert((last.end, last.end), new);
        }
    }

    /// The text with all edits.
    pub fn finish(self) -> String {
        let (mut out, mut copied) = (String::with_capacity(self.text.len()), 0);
        for ((start, end), new) in &self.edits {
            if let Some(kept) = self.text.get(copied..*start) {
                out.extend([kept, new]);
                copied = *end;
            }
        }
        out + self.text.get(copied..).unwrap_or_default()
    }
}

//! Reads rows of plain constants without the grammar.
//!
//! The grammar dominates the cost of a long INSERT, because its tree is serialised and decoded node by node. Only
//! unambiguous constants qualify: numbers without exponents, strings without a prefix, Booleans and NULL.

use pg_query::protobuf::{self, AConst, a_const};

/// The constants of a row. A `Node` is as large as the largest statement, so each is built only when it is needed.
pub(super) type Row = Vec<AConst>;

/// The rows of a text such as `(1, 'a'), (2, NULL)`, which begins at `offset` in its statement; `None` unless all are plain.
pub(super) fn rows(text: &str, offset: usize) -> Option<Vec<Row>> {
    let mut scan = Scan { text: text.as_bytes(), at: 0, offset };
    let mut rows = Vec::new();
    loop {
        scan.skip_blanks();
        rows.push(scan.row()?);
        scan.skip_blanks();
        if !scan.consume(b',') {
            return (scan.at == text.len()).then_some(rows);
        }
    }
}

struct Scan<'a> {
    text: &'a [u8],
    at: usize,
    /// The offset of `text` in its statement.
    offset: usize,
}

impl Scan<'_> {
    fn peek(&self) -> u8 {
        self.text.get(self.at).copied().unwrap_or(0)
    }

    fn consume(&mut self, byte: u8) -> bool {
        let is_there = self.peek() == byte;
        self.at += usize::from(is_there);
        is_there
    }

    fn skip_blanks(&mut self) {
        while matches!(self.peek(), b' ' | b'\t' | b'\n' | b'\r' | b'\x0c') {
            self.at += 1;
        }
    }

    /// The letters, digits and underscores at the cursor.
    fn word(&mut self) -> &[u8] {
        let start = self.at;
        while matches!(self.peek(), b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'_') {
            self.at += 1;
        }
        self.text.get(start..self.at).unwrap_or_default()
    }

    /// Parses a parenthesized row of constants.
    fn row(&mut self) -> Option<Row> {
        self.consume(b'(').then_some(())?;
        let mut items = Vec::new();
        loop {
            self.skip_blanks();
            let constant = self.constant()?;
            items.push(constant);
            self.skip_blanks();
            if self.consume(b')') {
                break;
            }
            self.consume(b',').then_some(())?;
        }
        Some(items)
    }

    /// Parses a constant into the node that the grammar would produce.
    fn constant(&mut self) -> Option<AConst> {
        let location = i32::try_from(self.offset + self.at).ok()?;
        let val = match self.peek() {
            b'\'' => Some(a_const::Val::Sval(protobuf::String { sval: self.string()? })),
            b'-' | b'0'..=b'9' => Some(self.number()?),
            b'n' | b'N' => {
                self.word().eq_ignore_ascii_case(b"null").then_some(())?;
                None
            }
            _ => {
                let word = self.word();
                let boolval = word.eq_ignore_ascii_case(b"true");
                (boolval || word.eq_ignore_ascii_case(b"false")).then_some(())?;
                Some(a_const::Val::Boolval(protobuf::Boolean { boolval }))
            }
        };
        Some(AConst { isnull: val.is_none(), location, val })
    }

    /// A string; a doubled quote stands for one.
    fn string(&mut self) -> Option<String> {
        self.at += 1;
        let mut bytes = Vec::new();
        loop {
            let rest = self.text.get(self.at..)?;
            let quote = rest.iter().position(|byte| *byte == b'\'')?;
            bytes.extend_from_slice(rest.get(..quote)?);
            self.at += quote + 1;
            if !self.consume(b'\'') {
                break;
            }
            bytes.push(b'\'');
        }
        // The text was split only at quotes, so it is still valid UTF-8.
        String::from_utf8(bytes).ok()
    }

    /// Parses digits with an optional sign and point. The node is an integer if the digits fit 32
    /// bits.
    fn number(&mut self) -> Option<a_const::Val> {
        let is_negative = self.consume(b'-');
        let start = self.at;
        let mut points = 0;
        while matches!(self.peek(), b'0'..=b'9' | b'.') {
            points += usize::from(self.peek() == b'.');
            self.at += 1;
        }
        let digits = std::str::from_utf8(self.text.get(start..self.at)?).ok()?;
        let is_plain = digits.starts_with(|first: char| first.is_ascii_digit()) && points <= 1;
        let ends = matches!(self.peek(), b' ' | b'\t' | b'\n' | b'\r' | b'\x0c' | b',' | b')');
        (is_plain && ends && !digits.ends_with('.')).then_some(())?;
        let sign = if is_negative { "-" } else { "" };
        if let Some(number) = digits.parse::<i32>().ok().filter(|_| points == 0) {
            let ival = if is_negative { -number } else { number };
            return Some(a_const::Val::Ival(protobuf::Integer { ival }));
        }
        Some(a_const::Val::Fval(protobuf::Float { fval: format!("{sign}{digits}") }))
    }
}

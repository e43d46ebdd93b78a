//! A fast path for INSERTs with long VALUES lists of plain constants.
//!
//! The grammar dominates the cost of such statements, because its tree is serialised and decoded
//! node by node. So all rows after the first are cut from the text, parsed here, and added to the
//! tree of the remainder. If text follows them, they are replaced by blanks to preserve error
//! positions.
//!
//! Only unambiguous constants in a text's first statement qualify: numbers without exponents,
//! strings without a prefix, and NULL. Otherwise the grammar parses everything.

use std::ops::Range;

use pg_query::protobuf::{self, AConst, Node, a_const, node};

/// The minimum length of a text for the fast path, in bytes.
const TEXT_BYTES_MIN: usize = 2 << 10;
/// The minimum number of rows for the fast path.
const ROWS_MIN: usize = 16;

/// The constants of a row. A `Node` is as large as the largest statement and slow to move, so each
/// is built once, in its final place.
type Row = Vec<AConst>;

/// A text with all rows after the first removed, and those rows.
#[derive(Debug)]
pub struct Shortened {
    pub text: String,
    rows: Vec<Row>,
    /// The statement's end offset in the original text, if at most a semicolon follows the rows.
    end: Option<usize>,
    /// The length of the original text, in bytes.
    length: usize,
}

/// Whether a text is one such INSERT and nothing else; it may have a semicolon.
pub fn is_alone(text: &str) -> bool {
    find(text, false).is_some_and(|found| found.end.is_some())
}

/// The rows after the first.
struct Found {
    rows: Vec<Row>,
    /// Their byte range in the text.
    range: Range<usize>,
    /// See `Shortened`.
    end: Option<usize>,
}

/// Finds the rows of a text. Unless `builds` is set, only their range is returned.
fn find(text: &str, builds: bool) -> Option<Found> {
    if text.len() < TEXT_BYTES_MIN {
        return None;
    }

    // The first row is not part of the range.
    let mut scan = Scan { text: text.as_bytes(), at: 0, builds };
    scan.head()?;
    scan.row()?;
    let first_ends = scan.at;

    // Scan the other rows.
    let (mut rows, mut count) = (Vec::new(), 0);
    let mut ends = first_ends;
    loop {
        scan.blanks();
        if !scan.takes(b',') {
            break;
        }
        scan.blanks();
        let row = scan.row()?;
        if builds {
            rows.push(row);
        }
        count += 1;
        ends = scan.at;
    }
    if count < ROWS_MIN {
        return None;
    }

    // The statement's end is known only if at most a semicolon follows the rows.
    let behind = text.get(ends..)?;
    let blank = |byte: char| byte.is_ascii_whitespace();
    let end = match behind.find(|byte| !blank(byte)) {
        None => Some(text.len()),
        Some(at) if behind.get(at..)?.trim_matches(blank) == ";" => Some(ends + at),
        Some(_) => None,
    };
    Some(Found { rows, range: first_ends..ends, end })
}

/// Takes the rows out of a text, if it begins with a long INSERT of constants.
pub fn shorten(text: &str) -> Option<Shortened> {
    let Found { rows, range, end } = find(text, true)?;
    let (before, behind) = (text.get(..range.start)?, text.get(range.end..)?);
    let length = text.len();
    let text = match end {
        Some(_) => before.to_owned(),
        None => [before, &" ".repeat(range.len()), behind].concat(),
    };
    Some(Shortened { text, rows, end, length })
}

/// Adds the rows to the shortened text's tree. Returns false if the tree is not the expected
/// INSERT.
pub fn restore(tree: &mut protobuf::ParseResult, rows: Shortened) -> bool {
    let Some(raw) = tree.stmts.first_mut() else { return false };
    let statement = raw.stmt.as_mut().and_then(|boxed| boxed.node.as_mut());
    let Some(node::Node::InsertStmt(insert)) = statement else { return false };
    let select = insert.select_stmt.as_mut().and_then(|boxed| boxed.node.as_mut());
    let Some(node::Node::SelectStmt(select)) = select else { return false };
    if select.values_lists.len() != 1 {
        return false;
    }
    select.values_lists.extend(rows.rows.into_iter().map(|row| {
        let item = |constant| Node { node: Some(node::Node::AConst(constant)) };
        let items = row.into_iter().map(item).collect();
        Node { node: Some(node::Node::List(protobuf::List { items })) }
    }));
    if let Some(end) = rows.end {
        // The parser reports length 0 for a statement that extends to the end of the text.
        let is_cut = end < rows.length;
        let start = usize::try_from(raw.stmt_location).unwrap_or(0);
        raw.stmt_len = if is_cut { i32::try_from(end - start).unwrap_or(0) } else { 0 };
    }
    true
}

struct Scan<'a> {
    text: &'a [u8],
    at: usize,
    /// Whether to build values. If false, rows and strings are left empty.
    builds: bool,
}

impl Scan<'_> {
    fn peek(&self) -> u8 {
        self.text.get(self.at).copied().unwrap_or(0)
    }

    fn takes(&mut self, byte: u8) -> bool {
        let is_there = self.peek() == byte;
        self.at += usize::from(is_there);
        is_there
    }

    fn blanks(&mut self) {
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

    /// Consumes `INSERT INTO name (columns) VALUES`, with plain or quoted names, up to the first
    /// row.
    fn head(&mut self) -> Option<()> {
        for word in ["insert", "into"] {
            self.blanks();
            self.word().eq_ignore_ascii_case(word.as_bytes()).then_some(())?;
        }
        loop {
            self.blanks();
            match self.peek() {
                b'a'..=b'z' | b'A'..=b'Z' | b'_' => {
                    if self.word().eq_ignore_ascii_case(b"values") {
                        self.blanks();
                        return Some(());
                    }
                }
                b'"' => {
                    self.at += 1;
                    while self.peek() != b'"' {
                        (self.at < self.text.len()).then_some(())?;
                        self.at += 1;
                    }
                    self.at += 1;
                }
                b'.' | b',' | b'(' | b')' => self.at += 1,
                _ => return None,
            }
        }
    }

    /// Parses a parenthesized row of constants.
    fn row(&mut self) -> Option<Row> {
        self.takes(b'(').then_some(())?;
        let mut items = Vec::new();
        loop {
            self.blanks();
            let constant = self.constant()?;
            if self.builds {
                items.push(constant);
            }
            self.blanks();
            if self.takes(b')') {
                break;
            }
            self.takes(b',').then_some(())?;
        }
        Some(items)
    }

    /// Parses a constant into the node that the grammar would produce.
    fn constant(&mut self) -> Option<AConst> {
        let location = i32::try_from(self.at).ok()?;
        let val = match self.peek() {
            b'\'' => Some(a_const::Val::Sval(protobuf::String { sval: self.string()? })),
            b'-' | b'0'..=b'9' => Some(self.number()?),
            b'n' | b'N' => {
                self.word().eq_ignore_ascii_case(b"null").then_some(())?;
                None
            }
            _ => return None,
        };
        Some(AConst { isnull: val.is_none(), location, val })
    }

    /// A string; a doubled quote stands for one.
    fn string(&mut self) -> Option<String> {
        self.at += 1;
        let mut found = Vec::new();
        loop {
            let rest = self.text.get(self.at..)?;
            let quote = rest.iter().position(|byte| *byte == b'\'')?;
            if self.builds {
                found.extend_from_slice(rest.get(..quote)?);
            }
            self.at += quote + 1;
            if !self.takes(b'\'') {
                break;
            }
            if self.builds {
                found.push(b'\'');
            }
        }
        // The text was split only at quotes, so it is still valid UTF-8.
        String::from_utf8(found).ok()
    }

    /// Parses digits with an optional sign and point. The node is an integer if the digits fit 32
    /// bits.
    fn number(&mut self) -> Option<a_const::Val> {
        let is_negative = self.takes(b'-');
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

#[cfg(test)]
mod tests {
    use phantom_base::{Random, SeededRandom};

    use super::*;
    use crate::ffi;

    /// Checks that both paths give the same tree. Returns whether the fast path applied.
    fn compare(text: &str) -> bool {
        let whole = ffi::parse(text).expect("the grammar takes it");
        let Some(shortened) = shorten(text) else { return false };
        let mut tree = ffi::parse(&shortened.text).expect("and without its rows");
        assert!(restore(&mut tree, shortened), "{text}");
        assert_eq!(tree, whole, "{text}");
        true
    }

    fn insert(rows: usize, row: &str) -> String {
        format!("INSERT INTO t VALUES {}", vec![row; rows].join(", "))
    }

    #[test]
    fn constants_are_what_the_grammar_makes_of_them() {
        for row in [
            "(1)",
            "(0, -1, 2147483647, -2147483647, 2147483648, -2147483648, 9223372036854775808)",
            "(00012, 1.5, -1.50, 0.0, 123456789012345678901234567890)",
            "('', 'a', 'it''s', '''', '\\n', 'é€', '-- no comment', '/* nor */ this')",
            "(NULL, null, Null)",
            "( 1 ,\n\t'two' , NULL\r\n)",
        ] {
            assert!(compare(&insert(2_000, row)), "{row}");
        }
    }

    #[test]
    fn text_around_the_rows_keeps_its_position() {
        let rows = vec!["(1, 'x')"; 500].join(",");
        for text in [
            format!("insert into \"A b\".\"c\" (k, \"V\") values {rows} on conflict do nothing"),
            format!("  INSERT\nINTO s.t(k,v)VALUES{rows}RETURNING k, v AS w"),
            format!("INSERT INTO t VALUES {rows};"),
            format!("INSERT INTO t VALUES {rows} \n"),
            format!("\n INSERT INTO t VALUES {rows} ; \n"),
            format!("INSERT INTO t VALUES {rows};;"),
            format!("INSERT INTO t VALUES {rows}; SELECT 1; INSERT INTO t VALUES (2)"),
        ] {
            assert!(compare(&text), "{text}");
        }
        let broken = format!("INSERT INTO t VALUES {rows} RETURNIN k");
        let shortened = shorten(&broken).expect("its rows are plain");
        assert_eq!(
            ffi::parse(&shortened.text).expect_err("it is no statement"),
            ffi::parse(&broken).expect_err("nor is this")
        );
    }

    #[test]
    fn a_single_statement_is_distinguished_from_several() {
        let one = insert(2_000, "(1)");
        for behind in ["", ";", " ;\n", "\n"] {
            assert!(is_alone(&format!("{one}{behind}")), "{behind:?}");
        }
        for behind in [";;", "; SELECT 1", " RETURNING 1", " -- ;", "x"] {
            assert!(!is_alone(&format!("{one}{behind}")), "{behind:?}");
        }
    }

    #[test]
    fn whatever_else_there_is_the_grammar_reads() {
        for row in [
            "(1e5)",
            "(1.)",
            "(.5)",
            "(+1)",
            "(- 1)",
            "(--1\n1)",
            "(0x1f)",
            "(1_000)",
            "(1.5.2)",
            "(E'a')",
            "(U&'a')",
            "('a' 'b')",
            "('a'\n'b')",
            "('a'::text)",
            "(true)",
            "(nullif(1, 2))",
            "(DEFAULT)",
            "($1)",
            "(1 + 1)",
            "()",
            "(1,)",
            "((1))",
            "(date '2020-01-01')",
            "('open",
        ] {
            assert!(shorten(&insert(2_000, row)).is_none(), "{row}");
        }
        for head in
            ["SELECT 1 VALUES", "INSERT INTO t SELECT * FROM (VALUES", "INSERT INTO t /**/ VALUES"]
        {
            assert!(shorten(&format!("{head} {}", vec!["(1)"; 2_000].join(","))).is_none());
        }
        assert!(shorten(&insert(ROWS_MIN, &format!("('{}')", "x".repeat(1_000)))).is_none());
        assert!(shorten(&insert(30, "(1)")).is_none(), "it is short");
    }

    #[test]
    fn drawn_lists_are_what_the_grammar_makes_of_them() {
        let mut random = SeededRandom::new(7);
        let pieces = ["1", "-20", "3.25", "-0.5", "'a'", "'b''c'", "NULL", "99999999999", "''"];
        let blanks = ["", " ", "\n", "  \t"];
        let mut short = 0;
        for _ in 0..200 {
            let mut draw = |of: &[&'static str]| of[random.below(of.len() as u64) as usize];
            let mut rows = Vec::new();
            for _ in 0..300 {
                let items: Vec<String> = (0..3)
                    .map(|_| format!("{}{}{}", draw(&blanks), draw(&pieces), draw(&blanks)))
                    .collect();
                rows.push(format!("{}({})", draw(&blanks), items.join(",")));
            }
            short += usize::from(compare(&format!("INSERT INTO t VALUES {}", rows.join(","))));
        }
        assert_eq!(short, 200);
    }
}
